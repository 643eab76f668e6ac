package server_test

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// A reader with a position in an earlier topic of the same name gets position-lost, not other records.
func TestPositionInRecreatedTopic(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	fillPartition(e, p, 5, 5)
	ids := e.eventIDs(p, 5)
	if got := e.eventIDs(p, 2, "Last-Event-ID: "+ids[2]); got[0] != ids[3] || got[1] != ids[4] {
		t.Errorf("after %s: got ids %q, want %q", ids[2], got, ids[3:])
	}

	e.do("DELETE", "/topics/t", "").wantStatus(204)
	e.createTopic("t")
	for _, n := range []int{0, 8} { // the position is above the end, and below
		if n > 0 {
			fillPartition(e, p, n, n)
		}
		got := e.get(p+"/records", acceptEventStream, "Last-Event-ID: "+ids[4]).wantProblem("position-lost")
		if *got.EarliestOffset != 0 {
			t.Errorf("EarliestOffset = %d, want 0", *got.EarliestOffset)
		}
		if *got.NextOffset != int64(n) {
			t.Errorf("NextOffset = %v, want %v", *got.NextOffset, int64(n))
		}
	}

	e.eventIDs(p, 3, "Last-Event-ID: 4") // a bare offset is trusted
	e.get(p+"/records", acceptEventStream, "Last-Event-ID: "+ids[4][:len(ids[4])/2]).wantProblem(malformed)
	e.get(p+"/records", acceptEventStream, "Last-Event-ID: "+ids[4]+"A").wantProblem(malformed)
}

// After a restore, positions from before the backup still work, and later ones are lost.
func TestPositionAfterRestore(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	fillPartition(e, p, 3, 1)
	copied := e.unchecked().get("/backup").wantStatus(200).body
	fillPartition(e, p, 2, 1)
	ids := e.eventIDs(p, 5)

	dir := t.TempDir()
	if report, err := bolt.Restore(t.Context(), dir, bytes.NewReader(copied), bolt.RestoreOptions{}); err != nil ||
		len(report.Problems) > 0 {
		t.Fatalf("Restore = %+v, %v; want no problems", report, err)
	}

	e = newEnvWithStore(t, openBolt(t, dir))
	fillPartition(e, p, 4, 1) // other records, at the same offsets

	e.get(p+"/records", acceptEventStream, "Last-Event-ID: "+ids[4]).wantProblem("position-lost")
	e.get(p+"/records", acceptEventStream, "Last-Event-ID: "+ids[3]).wantProblem("position-lost")
	e.eventIDs(p, 4, "Last-Event-ID: "+ids[2])
	e.get(p + "/records?cursor=" + ids[3]).wantProblem("position-lost")
	e.get(p + "/records?cursor=" + ids[2]).wantStatus(200)
}

// A cursor protects readers that poll one partition as an event id protects event streams.
func TestCursorOfAPartition(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	fillPartition(e, p, 5, 5)

	next := "/records?cursor=" + e.get(p+"/records?limit=2").wantStatus(200).header.Get("Next-Cursor")
	got := decodeBody[openapi.RecordList](e.get(p + next).wantStatus(200))
	if len(got.Records) != 3 {
		t.Fatalf("len(Records) = %d, want 3", len(got.Records))
	}
	if got.Records[0].Offset != 2 {
		t.Errorf("Records[0].Offset = %d, want 2", got.Records[0].Offset)
	}

	for _, bad := range []string{
		p + next + "&offset=2", p + next + "&from=latest", p + next + "A", "/topics/t/partitions/1" + next,
	} {
		e.get(bad).wantProblem(malformed)
	}

	e.do("DELETE", "/topics/t", "").wantStatus(204)
	fillPartition(e, e.createTopic("t"), 5, 5)
	e.get(p + next).wantProblem("position-lost")
}

// A file that was copied back, instead of restored, has no mark of that. A cursor beyond its end is still refused.
func TestCursorBeyondTheEnd(t *testing.T) {
	t.Parallel()
	for partition := range 2 { // one that the copy has, and one that it lacks
		live, dir := t.TempDir(), t.TempDir()
		st := openBolt(t, live)
		_, err := st.CreateTopic(t.Context(), "t", 1, store.DefaultConfig())
		if err := errors.Join(err, st.Close(), os.CopyFS(dir, os.DirFS(live))); err != nil {
			t.Fatal(err)
		}

		e := newEnvWithStore(t, openBolt(t, live))
		e.doJSON("PATCH", "/topics/t", `{"partitions":2}`).wantStatus(200)
		fillTopic(e, "t", 3, 1, partition)
		cursor := decodeBody[openapi.TopicRecordList](e.get("/topics/t/records").wantStatus(200)).Cursor
		newEnvWithStore(t, openBolt(t, dir)).get("/topics/t/records?cursor=" + cursor).wantProblem("position-lost")
	}
}

// A client can compute a valid checksum, so the server must also check the numbers in a position.
func TestForgedPositions(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	fillPartition(e, p, 3, 1)

	for _, numbers := range [][]uint64{{}, {1 << 63}, {1024, 0}, {0, 1 << 63}, {0, 1 << 53}, {math.MaxUint64, 1}} {
		b := make([]byte, 13)
		b[0] = 1
		for _, n := range numbers {
			b = binary.AppendUvarint(b, n)
		}
		forged := base64.RawURLEncoding.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
		e.get("/topics/t/records?cursor=" + forged).wantProblem(malformed)
		e.get(p+"/records", acceptEventStream, "Last-Event-ID: "+forged).wantProblem(malformed)
	}
}

func TestReadFromTime(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	var times []string
	for range 9 {
		a := decodeBody[openapi.AppendResponse](
			e.doJSON("POST", p+"/batches", `{"records":[{"value":1},{"value":2}]}`).wantStatus(200))
		times = append(times, *a.AppendedAt)
	}

	e.do("DELETE", p+"/records?before=3", "").wantStatus(200)
	for i, at := range times {
		first := int64(2 * i)
		for j := range i { // batches may have come in the same millisecond
			if times[j] == at {
				first = int64(2 * j)
				break
			}
		}
		first = max(first, 3)
		got := decodeBody[openapi.RecordList](e.get(p + "/records?from=" + at).wantStatus(200))
		if got.Records[0].Offset != first {
			t.Errorf("from %s: got offset %d, want %d", at, got.Records[0].Offset, first)
		}
	}

	for from, want := range map[string]int64{
		"2020-01-02T03:04:05Z": 3, "0001-01-01T00:00:00Z": 3, "2020-01-02T03:04:05+01:00": 3, "earliest": 3,
		"latest": 18, "-4": 14, "2999-01-01T00:00:00Z": 18,
	} {
		got := decodeBody[openapi.RecordList](
			e.get(p + "/records?limit=1&from=" + strings.ReplaceAll(from, "+", "%2B")).wantStatus(200))
		if at := got.NextOffset - int64(len(got.Records)); at != want {
			t.Errorf("from %s: got offset %d, want %d", from, at, want)
		}
	}

	for _, bad := range []string{"from=x", "from=17", "from=2026-01-02", "from=-00", "from=", "from=earliest&offset=3"} {
		e.unchecked().get(p + "/records?" + bad).wantProblem(malformed)
	}
}

func TestReadOfTheLastZeroRecords(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	e.doJSON("POST", p+"/batches", `{"records":[{"value":1},{"value":2}]}`).wantStatus(200)

	for _, path := range []string{p + "/records?offset=-0", p + "/records?from=-0", "/topics/t/records?from=-0"} {
		if got := decodeBody[map[string]any](e.get(path).wantStatus(200)); len(got["records"].([]any)) != 0 {
			t.Errorf("%s: got %v, want no records", path, got)
		}
	}
	if got := e.claim(`"m","from":"-0"`); len(got) != 0 {
		t.Errorf("a new consumer got the claims %+v, want none", got)
	}
}
