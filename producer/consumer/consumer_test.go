package consumer_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		c := consumer.Consumer{Topic: "in", Name: "billing", Workers: 3, MaxRecords: 7}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		var mu sync.Mutex
		got, n := map[int][]string{}, 0
		sorry := errors.New("sorry")
		handle := func(_ context.Context, records []producer.Stored) error {
			mu.Lock()
			defer mu.Unlock()
			if n >= 50 && n < 1000 {
				n += 1000
				return sorry
			}

			for _, r := range records {
				got[*r.Partition] = append(got[*r.Partition], string(r.Value))
				n++
			}
			if n == 1100 {
				cancel()
			}
			return nil
		}

		if err := c.Run(ctx, p.Client(), handle); !errors.Is(err, sorry) {
			t.Fatal(err)
		}

		// What was not done comes again, at once: the workers have given back what they held.
		if err := c.Run(ctx, p.Client(), handle); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		expectInOrder(t, got)
		at, err := p.Client().Consumer(t.Context(), "in", "billing")
		if err != nil || at.Lag != 0 || at.Held != 0 {
			t.Errorf("%+v, %v", at, err)
		}
	})
}

// TestLatestCountsOnce: the consumer may be lost while a worker runs. What has arrived since its start must not be skipped.
func TestLatestCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		const apart = 50 * time.Millisecond // times of arrival are not exact
		time.Sleep(apart)

		var calls atomic.Int64
		c := consumer.Consumer{Topic: "in", Name: "c", From: producer.Latest, Retry: func(ctx context.Context, try func() error) error {
			if calls.Add(1) == 2 {
				time.Sleep(apart)
				p.Send(ctx, producer.Record{Topic: "in", Value: []byte("new")})
				if err := errors.Join(p.Flush(ctx), p.Client().DeleteConsumer(ctx, "in", "c")); err != nil {
					return err
				}
			}
			return try()
		}}

		var got string
		err := c.Run(ctx, p.Client(), func(_ context.Context, records []producer.Stored) error {
			got = string(records[0].Value)
			cancel()
			return nil
		})
		if got != "new" {
			t.Errorf("%q, %v", got, err)
		}
	})
}

// TestClaimsAreSmall: records arrive before the lease ends, even if many workers share a slow line.
func TestClaimsAreSmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		const size = 50 << 10
		for range 20 {
			p.Send(t.Context(), producer.Record{Topic: "out", Partition: new(0), Value: make([]byte, size)})
		}

		if err := p.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		enough := errors.New("enough")
		c := consumer.Consumer{Topic: "out", Name: "far"}
		if err := c.Run(t.Context(), p.Client(), func(_ context.Context, records []producer.Stored) error {
			if n := len(records) * size; n > 256<<10 {
				t.Errorf("a claim has %d bytes", n)
			}
			return enough
		}); !errors.Is(err, enough) {
			t.Error(err)
		}
	})
}

// Records that are deleted before they are done are not skipped in silence.
func TestTrimmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		told := ""
		c := consumer.Consumer{Topic: "in", Name: "late", MaxRecords: 5, Trimmed: func(partition int, records int64) {
			told += fmt.Sprintf("%d in %d", records, partition)
		}}

		calls := 0
		err := c.Run(ctx, p.Client(), func(_ context.Context, records []producer.Stored) error {
			if calls++; calls == 1 {
				last := records[len(records)-1]
				_, err := p.Client().Trim(ctx, "in", (*last.Partition+1)%4, 8)
				return err
			}
			if told != "" {
				cancel()
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) || told != "8 in 1" {
			t.Errorf("told %q, %v", told, err)
		}
	})
}

// renewed waits until the lease of a partition is renewed.
func renewed(ctx context.Context, client *producer.Client, name string, partition int) error {
	for first := ""; ; time.Sleep(10 * time.Millisecond) {
		at, err := client.Consumer(ctx, "in", name)
		if err != nil {
			return err
		}
		switch expires := at.Partitions[partition].ExpiresAt; {
		case expires == nil:
			return errors.New("the lease has ended")
		case first == "":
			first = *expires
		case *expires > first:
			return nil
		}
	}
}

// silent never answers the first commit.
type silent struct{ commits atomic.Int64 }

func (s *silent) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	if r.Method == http.MethodPut && s.commits.Add(1) == 1 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return next.RoundTrip(r)
}

// The lease of a slow handler is renewed, also if an answer never comes, until somebody else takes the
// partition.
func TestSlowHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, &silent{})
		client := p.Client()
		c := consumer.Consumer{Topic: "in", Name: "slow", Lease: time.Second}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		calls := 0
		err := c.Run(ctx, client, func(held context.Context, records []producer.Stored) error {
			if calls++; calls > 1 {
				cancel()
				return nil
			}

			partition := *records[0].Partition
			if err := renewed(ctx, client, "slow", partition); err != nil {
				return err
			}
			if _, err := client.CommitPosition(ctx, "in", "slow", partition, openapi.CommitRequest{NextOffset: 20}); err != nil {
				return err
			}

			<-held.Done()
			return errors.New("this is of no interest any more")
		})
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// A worker that is stopped keeps its partition until its handler has finished.
func TestSlowHandlerIsStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := serve(t).Client()
		ctx, cancel := context.WithCancel(t.Context())
		err := consumer.Consumer{Topic: "in", Name: "slow", Lease: time.Second}.Run(ctx, client, func(_ context.Context, records []producer.Stored) error {
			cancel()
			return renewed(t.Context(), client, "slow", *records[0].Partition)
		})
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// A handler may sort its records. What it has not done comes again all the same.
func TestRecordsBelongToTheHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, sorry := serve(t).Client(), errors.New("sorry")
		err := consumer.Consumer{Topic: "in", Name: "slow", Lease: time.Second}.Run(t.Context(), client, func(ctx context.Context, records []producer.Stored) error {
			partition := *records[0].Partition
			slices.Reverse(records)
			return cmp.Or(renewed(ctx, client, "slow", partition), sorry)
		})
		if !errors.Is(err, sorry) {
			t.Fatal(err)
		}
		if at, err := client.Consumer(t.Context(), "in", "slow"); err != nil || at.Lag != 100 {
			t.Errorf("%+v, %v", at, err)
		}
	})
}

// away cannot be reached for the first commits.
type away struct{ commits atomic.Int64 }

func (a *away) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	if r.Method == http.MethodPut && a.commits.Add(1) <= 3 {
		return nil, errors.New("connection refused")
	}
	return next.RoundTrip(r)
}

// An outage that is shorter than the lease does not cost a slow handler its partition.
func TestShortOutageDuringASlowHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := serve(t, &away{}).Client()
		ctx, cancel := context.WithCancel(t.Context())
		err := consumer.Consumer{Topic: "in", Name: "slow", Lease: time.Second}.Run(ctx, client, func(_ context.Context, records []producer.Stored) error {
			defer cancel()
			return renewed(t.Context(), client, "slow", *records[0].Partition)
		})
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

// forgetful loses every third answer to what changes something.
type forgetful struct{ n atomic.Int64 }

func (f *forgetful) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	res, err := next.RoundTrip(r)
	if err == nil && r.Method != http.MethodGet && f.n.Add(1)%3 == 0 {
		_ = res.Body.Close()
		return nil, errors.New("connection reset by peer")
	}
	return res, err
}

func TestTransact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, &forgetful{})
		c := consumer.Consumer{Topic: "in", Name: "copy", Workers: 3, MaxRecords: 4, Retry: func(ctx context.Context, try func() error) error {
			for ctx.Err() == nil && try() != nil {
			}
			return ctx.Err()
		}}

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			defer cancel()
			for {
				at, err := p.Client().Consumer(ctx, "in", "copy")
				if err == nil && at.Lag == 0 || ctx.Err() != nil {
					return
				}
				time.Sleep(100 * time.Millisecond)
			}
		}()

		err := c.Transact(ctx, p, func(_ context.Context, tx *producer.Tx, records []producer.Stored) error {
			for _, r := range records {
				if err := tx.Send(producer.Record{Topic: "out", Partition: r.Partition, Value: r.Value}); err != nil {
					return err
				}
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}

		got := map[int][]string{}
		for partition := range 4 {
			for r, err := range p.Client().Read(t.Context(), "out", partition, producer.Read{}) {
				if err != nil {
					t.Fatal(err)
				}
				got[partition] = append(got[partition], string(r.Value))
			}
		}
		expectInOrder(t, got)
	})
}

// firstLost loses the first answer to a transaction.
type firstLost struct{ sync.Once }

func (f *firstLost) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	res, err := next.RoundTrip(r)
	if err == nil && r.URL.Path == "/transactions" {
		f.Do(func() {
			_ = res.Body.Close()
			res, err = nil, errors.New("connection reset by peer")
		})
	}
	return res, err
}

// slowLine sends a transaction only when the lease has been renewed meanwhile.
type slowLine struct {
	client *producer.Client
	giveUp func()
}

func (s *slowLine) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	if r.URL.Path == "/transactions" {
		if err := renewed(r.Context(), s.client, "far", 0); err != nil {
			s.giveUp()
			return nil, err
		}
	}
	return next.RoundTrip(r)
}

// The lease is renewed until the results are stored. Otherwise another worker would begin again, and so on for ever.
func TestSlowResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		line := &slowLine{giveUp: cancel}
		p := serve(t, line)
		line.client = p.Client()

		calls := 0
		err := consumer.Consumer{Topic: "in", Name: "far", Lease: time.Second}.Transact(ctx, p, func(context.Context, *producer.Tx, []producer.Stored) error {
			if calls++; calls > 1 {
				cancel()
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}

		if at, err := p.Client().Consumer(t.Context(), "in", "far"); err != nil || at.Partitions[0].NextOffset != 25 {
			t.Errorf("%+v, %v", at, err)
		}
	})
}

// Results that are too large for one transaction, or go to too many partitions, are stored in several.
func TestManyResults(t *testing.T) {
	testrun.Long(t)
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, &firstLost{})
		if _, err := p.Client().CreateTopic(t.Context(), openapi.CreateTopicRequest{
			Name: "wide", Partitions: new(200),
		}); err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		got := map[int][]string{}
		go func() {
			defer cancel()
			for partition := range 4 {
				for r, err := range p.Client().Read(ctx, "out", partition, producer.Read{Wait: time.Minute}) {
					if err != nil {
						return
					}
					if got[partition] = append(got[partition], strings.TrimSpace(string(r.Value))); len(got[partition]) == 25 {
						break
					}
				}
			}
		}()

		err := consumer.Consumer{Topic: "in", Name: "grow"}.Transact(ctx, p, func(_ context.Context, tx *producer.Tx, records []producer.Stored) error {
			for _, r := range records {
				if err := tx.Send(producer.Record{
					Topic: "out", Partition: r.Partition, Value: fmt.Appendf(nil, "%-100000s", r.Value),
				}); err != nil {
					return err
				}
				for n := range 8 {
					if err := tx.Send(producer.Record{
						Topic: "wide", Partition: new(int(r.Offset)*8 + n), Value: []byte("x"),
					}); err != nil {
						return err
					}
				}
				clear(r.Value) // the next call gets it as it was
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		expectInOrder(t, got)
	})
}

// What is done does not come again if the server cannot be reached for longer than the lease.
func TestLongOutageBeforeACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lease = time.Second
		p := serve(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		back := sync.OnceValue(func() time.Time { return time.Now().Add(lease * 3 / 2) })
		var done atomic.Int64
		c := consumer.Consumer{Topic: "in", Name: "late", Lease: lease, Retry: func(_ context.Context, try func() error) error {
			if done.Load() == 25 {
				time.Sleep(time.Until(back()))
			}
			return try()
		}}

		err := c.Run(ctx, p.Client(), func(_ context.Context, records []producer.Stored) error {
			if done.Add(int64(len(records))) == 100 {
				cancel()
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		if at, err := p.Client().Consumer(t.Context(), "in", "late"); err != nil || at.Lag != 0 {
			t.Errorf("%d records come again, %v", at.Lag, err)
		}
	})
}

// A worker whose commit is given up says that its records may come again, and does not just claim them once more.
func TestCommitIsGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, why := range map[string]error{
			"out of time": &producer.Error{Code: producer.CodeUnreachable, Retryable: true}, "stopped": context.Canceled,
		} {
			var done atomic.Int64
			c := consumer.Consumer{Topic: "in", Name: "late", Retry: func(_ context.Context, try func() error) error {
				if done.Load() > 0 {
					return why
				}
				return try()
			}}

			err := c.Run(t.Context(), serve(t).Client(), func(_ context.Context, records []producer.Stored) error {
				done.Add(int64(len(records)))
				return nil
			})
			if err == nil || errors.Is(err, context.Canceled) ||
				!strings.Contains(err.Error(), fmt.Sprintf("the last %d records may come again", done.Load())) {
				t.Errorf("%s: %v", name, err)
			}
		}
	})
}

// Another worker, whose handler only returns that ctx has ended, does not hide that.
func TestCommitIsGivenUpWhileOthersStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var handlers atomic.Int64

		c := consumer.Consumer{Topic: "in", Name: "late", Workers: 2, Retry: func(_ context.Context, try func() error) error {
			if ctx.Err() == nil {
				return try()
			}
			time.Sleep(time.Second) // until the other worker has ended
			return errors.New("given up")
		}}

		err := c.Run(ctx, p.Client(), func(working context.Context, _ []producer.Stored) error {
			if handlers.Add(1) == 2 {
				cancel()
				return nil
			}
			<-working.Done()
			return working.Err()
		})
		if err == nil || !strings.Contains(err.Error(), "may come again") {
			t.Error(err)
		}
	})
}

// lateClaim delivers the answer to the first claim only after the worker has been stopped and has left.
type lateClaim struct {
	stop   func()
	left   chan struct{}
	claims atomic.Int64
}

func (l *lateClaim) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	res, err := next.RoundTrip(r)
	if err != nil || !strings.HasSuffix(r.URL.Path, "/claim") {
		return res, err
	}
	defer res.Body.Close()

	body, err := io.ReadAll(res.Body)
	res.Body = io.NopCloser(bytes.NewReader(body))
	switch l.claims.Add(1) {
	case 1:
		l.stop()
		<-l.left
	case 2:
		close(l.left)
	}

	return res, err
}

// A worker that is stopped leaves what it was about to get to others, and does not do it as well.
func TestStoppedDuringAClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		p := serve(t, &lateClaim{stop: cancel, left: make(chan struct{})})
		err := consumer.Consumer{Topic: "in", Name: "a"}.Run(ctx, p.Client(), func(context.Context, []producer.Stored) error {
			t.Error("it does records that others get")
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

func TestRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		handle := func(context.Context, []producer.Stored) error { return nil }
		if err := (consumer.Consumer{Topic: "nowhere", Name: "a"}).Run(t.Context(), p.Client(), handle); !errors.Is(err,
			producer.CodeUnknownTopic) {
			t.Error(err)
		}
		if err := (consumer.Consumer{Topic: "in", Name: "a", Lease: time.Millisecond}).Run(t.Context(), p.Client(),
			handle); !errors.Is(err, producer.CodeInvalidArgument) {
			t.Error(err)
		}
	})
}
