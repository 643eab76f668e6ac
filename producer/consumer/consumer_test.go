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
		errHandler := errors.New("sorry")
		handle := func(_ context.Context, records []producer.Stored) error {
			mu.Lock()
			defer mu.Unlock()
			if n >= 50 && n < 1000 {
				n += 1000
				return errHandler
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

		if err := c.Run(ctx, p.Client(), handle); !errors.Is(err, errHandler) {
			t.Fatalf("got %v, want %v", err, errHandler)
		}

		// The unhandled records are delivered again at once, because the workers have released their leases.
		if err := c.Run(ctx, p.Client(), handle); !errors.Is(err, context.Canceled) {
			t.Fatalf("got %v, want %v", err, context.Canceled)
		}
		wantInOrder(t, got)
		at, err := p.Client().Consumer(t.Context(), "in", "billing")
		if err != nil || at.Lag != 0 || at.Held != 0 {
			t.Errorf("Consumer = %+v, %v, want no lag and no leases", at, err)
		}
	})
}

// The server may lose a consumer while its worker runs. The worker must not start from Latest again, which would
// skip the records that have arrived since it started.
func TestLatestAppliesOnlyAtTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		const apart = 50 * time.Millisecond // times of arrival are not exact
		time.Sleep(apart)

		var calls atomic.Int64
		c := consumer.Consumer{Topic: "in", Name: "c", From: producer.Latest}
		c.Retry = func(ctx context.Context, try func() error) error {
			if calls.Add(1) == 2 {
				time.Sleep(apart)
				p.Send(ctx, producer.Record{Topic: "in", Value: []byte("new")})
				if err := errors.Join(p.Flush(ctx), p.Client().DeleteConsumer(ctx, "in", "c")); err != nil {
					return err
				}
			}
			return try()
		}

		var got string
		err := c.Run(ctx, p.Client(), func(_ context.Context, records []producer.Stored) error {
			got = string(records[0].Value)
			cancel()
			return nil
		})
		if got != "new" {
			t.Errorf("the handler got %q (Run = %v), want the new record", got, err)
		}
	})
}

// Claims are small, so that their records arrive before the lease ends, even if many workers share a slow link.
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
				t.Errorf("a claim has %d bytes, want at most 256 KiB", n)
			}
			return enough
		}); !errors.Is(err, enough) {
			t.Error(err)
		}
	})
}

// Records that are deleted before they are handled are reported to Trimmed.
func TestTrimmedRecordsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		reported := ""
		c := consumer.Consumer{Topic: "in", Name: "late", MaxRecords: 5, Trimmed: func(partition int, records int64) {
			reported += fmt.Sprintf("%d in %d", records, partition)
		}}

		calls := 0
		err := c.Run(ctx, p.Client(), func(_ context.Context, records []producer.Stored) error {
			if calls++; calls == 1 {
				last := records[len(records)-1]
				_, err := p.Client().Trim(ctx, "in", (*last.Partition+1)%4, 8)
				return err
			}
			if reported != "" {
				cancel()
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) || reported != "8 in 1" {
			t.Errorf("Trimmed got %q and Run = %v, want 8 in 1 and context.Canceled", reported, err)
		}
	})
}

// awaitRenewal waits until the lease of a partition is renewed.
func awaitRenewal(ctx context.Context, client *producer.Client, name string, partition int) error {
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

// hangFirstCommit is a fault that never responds to the first commit.
type hangFirstCommit struct{ commits atomic.Int64 }

func (s *hangFirstCommit) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	if r.Method == http.MethodPut && s.commits.Add(1) == 1 {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return next.RoundTrip(r)
}

// The lease of a slow handler is renewed, even if one renewal gets no response, until a seek takes the partition
// away.
func TestSlowHandlerKeepsItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, &hangFirstCommit{})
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
			if err := awaitRenewal(ctx, client, "slow", partition); err != nil {
				return err
			}
			seek := openapi.CommitRequest{NextOffset: 20}
			if _, err := client.CommitPosition(ctx, "in", "slow", partition, seek); err != nil {
				return err
			}

			<-held.Done()
			return errors.New("an error after the loss of the lease is ignored")
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
	})
}

// A worker that is stopped keeps its partition until its handler has finished.
func TestSlowHandlerIsStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := serve(t).Client()
		ctx, cancel := context.WithCancel(t.Context())
		c := consumer.Consumer{Topic: "in", Name: "slow", Lease: time.Second}

		err := c.Run(ctx, client, func(_ context.Context, records []producer.Stored) error {
			cancel()
			return awaitRenewal(t.Context(), client, "slow", *records[0].Partition)
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
	})
}

// A handler may sort its records. That must not make the worker commit records that were not handled.
func TestRecordsBelongToTheHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, errHandler := serve(t).Client(), errors.New("sorry")
		c := consumer.Consumer{Topic: "in", Name: "slow", Lease: time.Second}

		err := c.Run(t.Context(), client, func(ctx context.Context, records []producer.Stored) error {
			partition := *records[0].Partition
			slices.Reverse(records)
			return cmp.Or(awaitRenewal(ctx, client, "slow", partition), errHandler)
		})
		if !errors.Is(err, errHandler) {
			t.Fatalf("got %v, want %v", err, errHandler)
		}
		if at, err := client.Consumer(t.Context(), "in", "slow"); err != nil || at.Lag != 100 {
			t.Errorf("Consumer = %+v, %v, want a lag of 100", at, err)
		}
	})
}

// refuseFirstCommits is a fault that refuses the connections of the first three commits.
type refuseFirstCommits struct{ commits atomic.Int64 }

func (a *refuseFirstCommits) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	if r.Method == http.MethodPut && a.commits.Add(1) <= 3 {
		return nil, errors.New("connection refused")
	}
	return next.RoundTrip(r)
}

// An outage that is shorter than the lease does not cost a slow handler its partition.
func TestShortOutageDuringASlowHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := serve(t, &refuseFirstCommits{}).Client()
		ctx, cancel := context.WithCancel(t.Context())
		c := consumer.Consumer{Topic: "in", Name: "slow", Lease: time.Second}

		err := c.Run(ctx, client, func(_ context.Context, records []producer.Stored) error {
			defer cancel()
			return awaitRenewal(t.Context(), client, "slow", *records[0].Partition)
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
	})
}

// dropEveryThirdResponse is a fault that drops every third response to a write.
type dropEveryThirdResponse struct{ n atomic.Int64 }

func (f *dropEveryThirdResponse) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	res, err := next.RoundTrip(r)
	if err == nil && r.Method != http.MethodGet && f.n.Add(1)%3 == 0 {
		_ = res.Body.Close()
		return nil, errors.New("connection reset by peer")
	}
	return res, err
}

func TestTransact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, &dropEveryThirdResponse{})
		c := consumer.Consumer{Topic: "in", Name: "copy", Workers: 3, MaxRecords: 4}
		c.Retry = func(ctx context.Context, try func() error) error {
			for ctx.Err() == nil && try() != nil {
			}
			return ctx.Err()
		}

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
			t.Fatalf("got %v, want %v", err, context.Canceled)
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
		wantInOrder(t, got)
	})
}

// dropFirstTransactionResponse is a fault that drops the response to the first transaction.
type dropFirstTransactionResponse struct{ sync.Once }

func (f *dropFirstTransactionResponse) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	res, err := next.RoundTrip(r)
	if err == nil && r.URL.Path == "/transactions" {
		f.Do(func() {
			_ = res.Body.Close()
			res, err = nil, errors.New("connection reset by peer")
		})
	}
	return res, err
}

// delayTransactions is a fault that holds back each transaction until the lease has been renewed.
type delayTransactions struct {
	client *producer.Client
	giveUp func()
}

func (s *delayTransactions) pass(r *http.Request, next http.RoundTripper) (*http.Response, error) {
	if r.URL.Path == "/transactions" {
		if err := awaitRenewal(r.Context(), s.client, "far", 0); err != nil {
			s.giveUp()
			return nil, err
		}
	}
	return next.RoundTrip(r)
}

// The lease is renewed until the results are stored. Otherwise another worker would begin again, and so on forever.
func TestLeaseIsRenewedUntilResultsAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		transport := &delayTransactions{giveUp: cancel}
		p := serve(t, transport)
		transport.client = p.Client()

		calls := 0
		c := consumer.Consumer{Topic: "in", Name: "far", Lease: time.Second}
		err := c.Transact(ctx, p, func(context.Context, *producer.Tx, []producer.Stored) error {
			if calls++; calls > 1 {
				cancel()
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}

		if at, err := p.Client().Consumer(t.Context(), "in", "far"); err != nil || at.Partitions[0].NextOffset != 25 {
			t.Errorf("Consumer = %+v, %v, want partition 0 at offset 25", at, err)
		}
	})
}

// Results that are too large for one transaction, or go to too many partitions, are stored in several.
func TestLargeResultsAreSplitIntoTransactions(t *testing.T) {
	testrun.Long(t)
	synctest.Test(t, func(t *testing.T) {
		p := serve(t, &dropFirstTransactionResponse{})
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
					got[partition] = append(got[partition], strings.TrimSpace(string(r.Value)))
					if len(got[partition]) == 25 {
						break
					}
				}
			}
		}()

		c := consumer.Consumer{Topic: "in", Name: "grow"}
		err := c.Transact(ctx, p, func(_ context.Context, tx *producer.Tx, records []producer.Stored) error {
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
				clear(r.Value) // A later call must get the original value.
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Fatalf("got %v, want %v", err, context.Canceled)
		}
		wantInOrder(t, got)
	})
}

// Handled records are not delivered again, even if the server is unreachable for longer than the lease.
func TestLongOutageBeforeACommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lease = time.Second
		p := serve(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		back := sync.OnceValue(func() time.Time { return time.Now().Add(lease * 3 / 2) })
		var done atomic.Int64
		c := consumer.Consumer{Topic: "in", Name: "late", Lease: lease}
		c.Retry = func(_ context.Context, try func() error) error {
			if done.Load() == 25 {
				time.Sleep(time.Until(back()))
			}
			return try()
		}

		err := c.Run(ctx, p.Client(), func(_ context.Context, records []producer.Stored) error {
			if done.Add(int64(len(records))) == 100 {
				cancel()
			}
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
		if at, err := p.Client().Consumer(t.Context(), "in", "late"); err != nil || at.Lag != 0 {
			t.Errorf("got a lag of %d (%v), want 0", at.Lag, err)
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
			c := consumer.Consumer{Topic: "in", Name: "late"}
			c.Retry = func(_ context.Context, try func() error) error {
				if done.Load() > 0 {
					return why
				}
				return try()
			}

			err := c.Run(t.Context(), serve(t).Client(), func(_ context.Context, records []producer.Stored) error {
				done.Add(int64(len(records)))
				return nil
			})

			want := fmt.Sprintf("the last %d records may come again", done.Load())
			if err == nil || errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: Run = %v, want an error that says %q and is not context.Canceled", name, err, want)
			}
		}
	})
}

// The error of an abandoned commit is not hidden by another worker, whose handler returns only its context's
// error.
func TestCommitIsGivenUpWhileOthersStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var handlers atomic.Int64

		c := consumer.Consumer{Topic: "in", Name: "late", Workers: 2}
		c.Retry = func(_ context.Context, try func() error) error {
			if ctx.Err() == nil {
				return try()
			}
			time.Sleep(time.Second) // until the other worker has ended
			return errors.New("given up")
		}

		err := c.Run(ctx, p.Client(), func(working context.Context, _ []producer.Stored) error {
			if handlers.Add(1) == 2 {
				cancel()
				return nil
			}
			<-working.Done()
			return working.Err()
		})
		if err == nil || !strings.Contains(err.Error(), "may come again") {
			t.Errorf("Run = %v, want an error that says that records may come again", err)
		}
	})
}

// lateClaim delivers the response to the first claim only after the worker has been stopped and has left.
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

// A worker that is stopped during a claim leaves the claimed records to other workers, and does not handle them.
func TestStoppedDuringAClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		p := serve(t, &lateClaim{stop: cancel, left: make(chan struct{})})
		c := consumer.Consumer{Topic: "in", Name: "a"}

		err := c.Run(ctx, p.Client(), func(context.Context, []producer.Stored) error {
			t.Error("the handler was called after the worker had released its records")
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
	})
}

func TestRunRefusesUnknownTopicAndShortLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := serve(t)
		handle := func(context.Context, []producer.Stored) error { return nil }

		unknownTopic := consumer.Consumer{Topic: "nowhere", Name: "a"}
		if err := unknownTopic.Run(t.Context(), p.Client(), handle); !errors.Is(err, producer.CodeUnknownTopic) {
			t.Errorf("got %v, want %v", err, producer.CodeUnknownTopic)
		}

		shortLease := consumer.Consumer{Topic: "in", Name: "a", Lease: time.Millisecond}
		if err := shortLease.Run(t.Context(), p.Client(), handle); !errors.Is(err, producer.CodeInvalidArgument) {
			t.Errorf("got %v, want %v", err, producer.CodeInvalidArgument)
		}
	})
}
