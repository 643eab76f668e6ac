package relay

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

func TestRecordsArriveUnchanged(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	var records batch.Builder
	for _, r := range []batch.Record{
		{Key: []byte("é"), KeyForm: batch.FormText, Value: []byte("{x"), ValueForm: batch.FormText, Timestamp: 1234},
		{Key: []byte{0xff}, Value: []byte("abc"), Headers: []batch.Header{{Name: "a", Value: "b"}}, Timestamp: 0},
		{Value: []byte(`{"a": 1}`), ValueForm: batch.FormJSON, Timestamp: batch.NoTimestamp},
		{Value: []byte("a,b\r\n"), ValueForm: batch.FormRaw, ContentType: "text/csv", Timestamp: batch.NoTimestamp},
		{Key: []byte("tombstone"), Timestamp: batch.NoTimestamp},
	} {
		records.Add(&r)
	}

	_, err := source.client.AppendBatch(t.Context(), topic, 0, producer.BatchOptions{}, records.Encode().Bytes)
	must(t, err)
	time.Sleep(2 * time.Millisecond) // so that an arrival time of the target would differ

	relayAll(source, target)

	want, err := source.client.Records(t.Context(), topic, 0, producer.Read{Exact: true})
	must(t, err)
	got, err := target.client.Records(t.Context(), topic, 0, producer.Read{Exact: true})
	must(t, err)
	if !reflect.DeepEqual(got.Records, want.Records) {
		t.Errorf("the target has\n%+v\nwant\n%+v", got.Records, want.Records)
	}
}

func TestSmallBatchesAreMerged(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	values := numberedValues(30, 10)
	for _, v := range values {
		source.add(0, v)
	}

	relayAll(source, target)

	target.wantValues(0, values...)
	batches, err := target.client.Batches(t.Context(), topic, 0, 0, 0)
	must(t, err)
	if len(batches.Items) != 1 {
		t.Errorf("the target has %d batches, want 1", len(batches.Items))
	}
}

// Each run stores one more batch, and never gets its response. The batches end in the middle of the source's.
func TestRestartsInsideASourceBatch(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	target.createTopic(1, openapi.TopicConfig{MaxBatchBytes: new(int64(4096))})
	values := numberedValues(20, 1000)
	source.add(0, values[:11]...)
	source.add(0, values[11:]...)

	for range 5 {
		stored := make(chan struct{}, 1)
		target.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
			if !isAppend(r) {
				server.ServeHTTP(w, r)
				return
			}
			server.ServeHTTP(httptest.NewRecorder(), r)
			stored <- struct{}{}
			<-r.Context().Done()
		})

		r := startRelay(source, target, func(_ *Config, every *intervals) { every.shutdown = 0 })
		eventually(t, "a batch is stored", func() bool { return len(stored) > 0 })
		r.stop()
	}
	if got := len(target.values(0)); got != 15 {
		t.Fatalf("five batches have stored %d records, want 15", got)
	}

	target.intercept(nil)
	relayAll(source, target)
	target.wantValues(0, values...)
}

func TestBacklogOfManyPagesAndPartitions(t *testing.T) {
	t.Parallel()
	const partitions = maxActivePartitions + 4
	source, target := newServers(t, partitions)
	large := numberedValues(4*pagesPerPermit+3, 300<<10)
	for part := range slices.Chunk(large, 3) {
		source.add(0, part...)
	}
	for p := 1; p < partitions; p++ {
		source.add(p, "a", "b")
	}

	var inFlight atomic.Int64
	target.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if isAppend(r) {
			if n := inFlight.Add(1); n > maxActivePartitions {
				t.Errorf("%d appends are in flight, want at most %d", n, maxActivePartitions)
			}
			time.Sleep(20 * time.Millisecond)
			inFlight.Add(-1)
		}
		server.ServeHTTP(w, r)
	})
	relayAll(source, target)

	target.wantValues(0, large...)
	for p := 1; p < partitions; p++ {
		target.wantValues(p, "a", "b")
	}
}

// A server stores a webhook whose body just fits, and adds a key and headers.
func TestOnlyTheValueOfALargeRecordMustFit(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	target.createTopic(1, openapi.TopicConfig{MaxBatchBytes: new(int64(1000))})
	value := strings.Repeat("x", 1000)
	var records batch.Builder
	records.Add(&batch.Record{Key: []byte("evt_1"), Value: []byte(value)})
	_, err := source.client.AppendBatch(t.Context(), topic, 0, producer.BatchOptions{}, records.Encode().Bytes)
	must(t, err)

	relayAll(source, target)

	target.wantValues(0, value)
}

func TestErasedRecordsAreLeftOut(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "a", "erased", "b", "erased")
	_, err := source.client.Erase(t.Context(), topic, 0, openapi.EraseRequest{Offsets: []int64{1, 3}})
	must(t, err)

	relayAll(source, target)
	source.trim(0, 4) // the bookmark has passed the last erased record, so this deletes nothing that is due
	source.add(0, "c")
	relayAll(source, target)

	target.wantValues(0, "a", "b", "c")
}

// Such a partition has no bookmark, so a commit beyond its start would look as if the target had forgotten the name.
func TestPartitionWithOnlyErasedRecordsCanResume(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	source.add(0, "erased")
	_, err := source.client.Erase(t.Context(), topic, 0, openapi.EraseRequest{Offsets: []int64{0}})
	must(t, err)

	var passed atomic.Bool
	source.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.URL.Query().Get("offset") == "1" {
			passed.Store(true)
		}
		server.ServeHTTP(w, r)
	})
	r := startRelay(source, target)
	eventually(t, "the relay has passed the erased record", passed.Load)
	r.stop()

	source.add(0, "a")
	relayAll(source, target)
	target.wantValues(0, "a")
}

func TestRecordsThatWereReadBeforeTheirDeletionAreRelayed(t *testing.T) {
	t.Parallel()
	source, target := newServers(t, 1)
	values := numberedValues(2, pageBytes*2/3) // a page for each
	source.add(0, values[0])
	source.add(0, values[1])
	source.intercept(func(w http.ResponseWriter, r *http.Request, server http.Handler) {
		if r.URL.Query().Get("offset") == "1" {
			source.trim(0, 2)
		}
		server.ServeHTTP(w, r)
	})

	startRelay(source, target).wantFailure("has deleted the offsets 1 to 1")

	target.wantValues(0, values[0])
}
