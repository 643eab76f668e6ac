package producer_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
	"github.com/oncelog/oncelog/producer/internal/served"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/stack"
)

// fillPartitions appends counts[p] records to each partition p. It returns their positions, as takePositions does.
func fillPartitions(t *testing.T, c *producer.Client, topic string, counts ...int) (positions []string) {
	t.Helper()
	for partition, count := range counts {
		var b batch.Builder
		for i := range count {
			b.Add(&batch.Record{Value: fmt.Append(nil, i), ValueForm: batch.FormText, Timestamp: batch.NoTimestamp})
		}
		response, err := c.AppendBatch(t.Context(), topic, partition, producer.BatchOptions{}, b.Encode().Bytes)
		noError(t, err)

		for i := range int64(count) {
			positions = append(positions, fmt.Sprint(partition, "/", *response.BaseOffset+i))
		}
	}
	return positions
}

const allRecords = -1

// takePositions leaves a loop after n records, and returns PARTITION/OFFSET for each.
func takePositions(t *testing.T, reader *producer.TopicReader, n int) (positions []string) {
	t.Helper()
	for record, err := range reader.Records(t.Context()) {
		noError(t, err)
		if positions = append(positions, fmt.Sprint(*record.Partition, "/", record.Offset)); len(positions) == n {
			break
		}
	}
	return positions
}

// wantPositions compares positions, whose order matters only within a partition.
func wantPositions(t *testing.T, got, want []string) {
	t.Helper()
	byPartition := func(a, b string) int { return strings.Compare(a[:1], b[:1]) }
	got = slices.SortedStableFunc(slices.Values(got), byPartition)
	want = slices.SortedStableFunc(slices.Values(want), byPartition)
	if !slices.Equal(got, want) {
		t.Errorf("got the records %v, want %v", got, want)
	}
}

// wantOnlyError expects a loop to yield one error and no record, and to leave the cursor as it was.
func wantOnlyError(t *testing.T, ctx context.Context, reader *producer.TopicReader, want error) error {
	t.Helper()
	before := reader.Cursor()
	var errs []error
	for _, err := range reader.Records(ctx) {
		errs = append(errs, err)
	}
	if len(errs) != 1 || !errors.Is(errs[0], want) || reader.Cursor() != before {
		t.Fatalf("got %v and the cursor %q, want only %v and the cursor %q", errs, reader.Cursor(), want, before)
	}
	return errs[0]
}

func TestTopicReaderResumesAfterAnyRecord(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := mustClient(t, w)
		want := fillPartitions(t, c, "t", 25, 3, 12)
		for step := 1; step <= len(want); step++ {
			var got []string
			cursor := ""
			for i := range len(want)/step + 1 {
				// The limit varies, so that a reader's pages end elsewhere than those of its predecessor.
				reader := c.ReadTopic("t", producer.Read{Cursor: cursor, Limit: []int{0, 2, 17, 5}[i%4]})
				got = append(got, takePositions(t, reader, step)...)
				cursor = reader.Cursor()
			}

			wantPositions(t, got, want)
			if strings.Contains(cursor, "~") {
				t.Errorf("step %d: the last cursor is %q, want one with nothing left to skip", step, cursor)
			}
		}
	})
}

func TestTopicReaderContinuesInAnotherLoop(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := mustClient(t, w)
		want := fillPartitions(t, c, "t", 5, 5, 5)
		reader := c.ReadTopic("t", producer.Read{})
		got := takePositions(t, reader, 4)

		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		_ = wantOnlyError(t, canceled, reader, context.Canceled)
		wantPositions(t, append(got, takePositions(t, reader, allRecords)...), want)

		w.updateTopic(openapi.PutTopicRequest{Partitions: new(4)})
		want = fillPartitions(t, c, "t", 1, 1, 1, 2)
		wantPositions(t, takePositions(t, reader, allRecords), want)
	})
}

func TestTopicReaderOptions(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := mustClient(t, w)
		fillPartitions(t, c, "t", 5, 3)
		for options, want := range map[producer.Read][]string{
			{Offset: "-1"}: {"0/4", "1/2"}, {Contains: "2"}: {"0/2", "1/2"}, {Offset: producer.Latest}: nil,
		} {
			wantPositions(t, takePositions(t, c.ReadTopic("t", options), allRecords), want)
		}

		for options, want := range map[producer.Read]error{
			{Cursor: "a~b"}: producer.CodeInvalidArgument,
			{Cursor: "ab"}:  producer.CodeMalformedRequest,
			{Offset: "2"}:   producer.CodeMalformedRequest,
		} {
			_ = wantOnlyError(t, t.Context(), c.ReadTopic("t", options), want)
		}
		_ = wantOnlyError(t, t.Context(), c.ReadTopic("missing", producer.Read{Wait: time.Second}), producer.CodeUnknownTopic)
	})
}

func TestTopicReaderFollowsThroughAnOutageUntilClosed(t *testing.T) {
	for _, topic := range []string{"t", "chat.missing"} {
		inWorld(t, func(t *testing.T, w *world) {
			s, err := server.New(server.Options{StreamPrefixes: []openapi.StreamPrefix{{Prefix: "chat."}}})
			noError(t, err)
			s.Serve(stack.New(w.store, stack.Options{}))
			w.serve(s)
			log, proxy, direct := logtest.Capture(t), &impatientProxy{server: s}, mustClient(t, w)
			fillPartitions(t, direct, "t", 2, 2)

			reader := newClient(t, served.BubbleURL, producer.WithTransport(proxy)).
				ReadTopic(topic, producer.Read{Offset: producer.Latest, Wait: 20 * time.Second})
			got := make(chan []string)
			go func() { got <- takePositions(t, reader, allRecords) }()
			time.Sleep(time.Minute)
			log.Want()

			proxy.down.Store(true)
			time.Sleep(time.Minute)
			log.Want("keep failing")
			want := fillPartitions(t, direct, topic, 3)
			proxy.down.Store(false)
			time.Sleep(time.Minute)
			log.Want("succeed again")

			_, err = direct.CloseTopic(t.Context(), topic)
			noError(t, err)
			wantPositions(t, <-got, want)
		})
	}
}

func TestTopicReaderRetriesCutAndStalePages(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		want := fillPartitions(t, mustClient(t, w), "t", 300, 300, 300)
		var limits, bodies []string
		c := newClient(t, served.BubbleURL, producer.WithTransport(roundTrip(func(r *http.Request) (*http.Response, error) {
			response := must[*http.Response](t)(handlerTransport{w.handler}.RoundTrip(r))
			body := string(must[[]byte](t)(io.ReadAll(response.Body)))
			limits, bodies = append(limits, r.URL.Query().Get("limit")), append(bodies, body)
			switch len(bodies) {
			case 3:
				body = body[:len(body)/2]
			case 4:
				body = bodies[1]
			}
			response.Body = io.NopCloser(strings.NewReader(body))
			return response, nil
		})))

		wantPositions(t, takePositions(t, c.ReadTopic("t", producer.Read{}), allRecords), want)
		if want := []string{"1", "", "400", "", "", "400", "1600"}; !slices.Equal(limits, want) {
			t.Errorf("the requests had the limits %q, want %q", limits, want)
		}
	})
}

func TestTopicReaderPausesIfLongPollsEndEarly(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		requests := 0
		c := newClient(t, served.BubbleURL, producer.WithTransport(roundTrip(func(r *http.Request) (*http.Response, error) {
			if requests++; requests > 10 {
				t.Fatalf("got %d requests within a second, want at most 10", requests)
			}
			r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "waitMs=60000", "waitMs=0", 1)
			return handlerTransport{w.handler}.RoundTrip(r)
		})))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for _, err := range c.ReadTopic("t", producer.Read{Wait: time.Minute}).Records(ctx) {
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want only the deadline", err)
			}
		}
	})
}

func TestTopicReaderRepeatsNothingAfterATrim(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		c := mustClient(t, w)
		want := fillPartitions(t, c, "t", 10)
		reader := c.ReadTopic("t", producer.Read{})
		takePositions(t, reader, 6)
		_, err := c.Trim(t.Context(), "t", 0, 3)
		noError(t, err)

		reader = c.ReadTopic("t", producer.Read{Cursor: reader.Cursor()})
		trimmed, _ := errors.AsType[*producer.Error](wantOnlyError(t, t.Context(), reader, producer.CodeRecordsTrimmed))
		reader = c.ReadTopic("t", producer.Read{Cursor: *trimmed.Problem.Cursor})
		wantPositions(t, takePositions(t, reader, allRecords), want[6:])
	})
}

// The start of the cursor's page survives the rollback, so only the page's end shows that records were replaced.
func TestTopicReaderDetectsARollbackWithinAPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		serve := func(dir string) *producer.Client {
			st := must[*bolt.Store](t)(bolt.Open(dir, bolt.Options{DiskReserve: -1}))
			transport := served.InBubble(t, st, server.Options{AutoCreateTopics: 1})
			return newClient(t, served.BubbleURL, producer.WithTransport(transport))
		}

		disk, snapshot := t.TempDir(), t.TempDir()
		c := serve(disk)
		fillPartitions(t, c, "t", 2)
		synctest.Wait()
		noError(t, os.CopyFS(snapshot, os.DirFS(disk)))
		fillPartitions(t, c, "t", 8)
		reader := c.ReadTopic("t", producer.Read{})
		takePositions(t, reader, 6)

		time.Sleep(time.Second)
		c = serve(snapshot)
		fillPartitions(t, c, "t", 20)
		_ = wantOnlyError(t, t.Context(), c.ReadTopic("t", producer.Read{Cursor: reader.Cursor()}), producer.CodePositionLost)
	})
}
