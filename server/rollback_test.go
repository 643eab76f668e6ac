package server_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
)

// rollbackEnv is a server whose disk can be rolled back to a snapshot. Its topic t has two partitions.
type rollbackEnv struct {
	*env
	dir   string
	ticks atomic.Int64 // no two writes share a millisecond
}

const secondPartition = "/topics/t/partitions/1"

func newRollbackEnv(t *testing.T) *rollbackEnv {
	t.Helper()
	m := &rollbackEnv{}
	m.start(t, t.TempDir())
	m.doJSON("PUT", "/topics/t", `{"partitions":2}`).wantStatus(201)
	return m
}

func (m *rollbackEnv) now() time.Time {
	return time.Now().Add(time.Duration(m.ticks.Add(1)) * time.Millisecond)
}

func (m *rollbackEnv) start(tb testing.TB, dir string) {
	tb.Helper()
	m.env, m.dir = newEnvWithStore(tb, openBoltWithOptions(tb, dir, bolt.Options{Now: m.now})), dir
}

func (m *rollbackEnv) stop() {
	m.server.Drain()
	if err := m.store.Close(); err != nil {
		m.t.Fatal(err)
	}
}

func (m *rollbackEnv) restartOn(dir string) {
	m.stop()
	m.start(m.t, dir)
}

// snapshot returns a copy of the data directory, which it takes while the server is stopped.
func (m *rollbackEnv) snapshot() string {
	m.stop()
	dir := m.t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(m.dir)); err != nil {
		m.t.Fatal(err)
	}
	m.start(m.t, m.dir)
	return dir
}

// add appends count records to partition 1.
func (m *rollbackEnv) add(count int) {
	m.doJSON("POST", secondPartition+"/batches", `{"records":[`+strings.Repeat(`{"value":1},`, count-1)+`{"value":1}]}`).
		wantStatus(200)
}

func (m *rollbackEnv) cursorOf(path string) string {
	return m.unchecked().get(path, "Accept: application/x-ndjson").wantStatus(200).header.Get("Next-Cursor")
}

func (m *rollbackEnv) reportsRollback() bool {
	return strings.Contains(string(m.unchecked().get("/metrics").body), `oncelog_findings_open{code="rolled-back"} 1`)
}

func TestRollbackRefusesLostCursors(t *testing.T) {
	t.Parallel()
	m := newRollbackEnv(t)
	m.add(3)
	claim := decodeBody[openapi.ClaimResponse](m.doJSON("POST", "/topics/t/consumers/c/claim",
		`{"member":"w","ttlMs":3600000}`).wantStatus(200)).Claims[0]
	kept, snapshot := m.cursorOf("/topics/t/records"), m.snapshot()
	m.add(5)
	ofTopic, ofPartition := m.cursorOf("/topics/t/records"), m.cursorOf(secondPartition+"/records")
	m.restartOn(snapshot)

	commit := func(next int, within string) string {
		return fmt.Sprintf(`"nextOffset":%d,"generation":%d,"within":%q`, next, claim.Generation, within)
	}

	for _, happen := range []func(){
		func() {}, // the cursors lie beyond the end
		func() { m.add(8) },
		func() {
			m.doJSON("POST", secondPartition+"/erase", `{"offsets":[7]}`).wantStatus(200)
			m.do("POST", "/tidy", "").wantStatus(204)
		},
		func() { m.restartOn(m.dir) },
	} {
		happen()
		for _, path := range []string{
			"/topics/t/records?cursor=" + ofTopic, "/topics/t/export.csv?cursor=" + ofTopic,
			"/topics/t/export.csv?until=" + ofTopic,
			secondPartition + "/records?cursor=" + ofPartition, secondPartition + "/records?offset=1&within=" + ofPartition,
		} {
			m.get(path).wantProblem("position-lost")
		}
		m.get("/topics/t/records", "Accept: text/event-stream", "Last-Event-ID: "+ofTopic).wantProblem("position-lost")
		m.get(secondPartition+"/records", "Accept: text/event-stream", "Last-Event-ID: "+ofPartition).
			wantProblem("position-lost")
		m.doJSON("POST", secondPartition+"/erase", `{"offsets":[2],"cursor":"`+ofPartition+`"}`).wantProblem("position-lost")
		m.doJSON("PUT", "/topics/t/consumers/c/partitions/1", "{"+commit(8, ofPartition)+"}").
			wantProblem("consumer-fenced")
		m.doJSON("POST", "/transactions",
			`{"commits":[{"topic":"t","consumer":"c","partition":1,`+commit(8, ofPartition)+"}]}").
			wantProblem("consumer-fenced")

		m.get("/topics/t/records?cursor=" + kept).wantStatus(200)
		m.doJSON("PUT", "/topics/t/consumers/c/partitions/1", "{"+commit(3, claim.Cursor)+"}").wantStatus(200)
	}

	m.waitFor("the rollback is a finding", m.reportsRollback)
	m.doJSON("PUT", "/topics/t/consumers/c/partitions/1", "{"+commit(3, "no cursor")+"}").
		wantProblem("malformed-request")
}

// A cursor that was issued during appends must not have a time from before its last record.
func TestRestartKeepsCursors(t *testing.T) {
	t.Parallel()
	m := newRollbackEnv(t)
	m.add(1)
	next, stream := m.unchecked().openEventStream(t.Context(), secondPartition+"/records")

	var appends sync.WaitGroup
	var enough atomic.Bool
	appends.Go(func() {
		for i := 0; i < 100 || !enough.Load() && i < 1000; i++ {
			m.add(1)
		}
	})

	var reads []string
	for range 30 {
		for _, path := range []string{
			"records?limit=10000", "records?from=latest", "export.ndjson", "export.ndjson?until=2100-01-01T00:00:00Z",
		} {
			reads = append(reads, "/topics/t/records?limit=1&cursor="+m.cursorOf("/topics/t/"+path))
		}
		reads = append(reads, secondPartition+"/records?limit=1&cursor="+nextRecordEvent(t, next).id)
	}

	enough.Store(true)
	appends.Wait()
	stream.Body.Close()

	m.doJSON("PATCH", "/topics/t", `{"label":"a change of the topic keeps its time"}`).wantStatus(200)
	idle := m.cursorOf("/topics/t/records?from=latest")
	end := m.readRecords(secondPartition).NextOffset

	m.restartOn(m.dir)
	if now := m.cursorOf("/topics/t/records?cursor=" + idle); now != idle {
		t.Errorf("after the restart, an idle topic's cursor = %s, want still %s", now, idle)
	}

	m.add(1)
	for _, path := range reads {
		m.get(path).wantStatus(200)
	}

	m.do("DELETE", fmt.Sprint(secondPartition, "/records?before=", end), "").wantStatus(200)
	m.get("/topics/t/records?cursor=" + idle).wantStatus(200)
	if m.reportsRollback() {
		t.Error("got a rolled-back finding after a restart, want none")
	}
}

func TestRollbackIssuesNoIDAgain(t *testing.T) {
	t.Parallel()
	m := newRollbackEnv(t)
	newID := func() int64 {
		return decodeBody[openapi.ProducerID](m.doJSON("POST", "/producers", "").wantStatus(201)).PID
	}
	appendAs := func(id int64) *response {
		return m.doJSON("POST", secondPartition+"/batches", fmt.Sprintf(`{"pid":%d,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`, id))
	}

	first, unused := newID(), newID()
	appendAs(first).wantStatus(200)

	snapshot := m.snapshot()
	lost := newID()
	m.restartOn(snapshot)
	appendAs(newID()).wantStatus(200)
	appendAs(unused).wantStatus(200)
	appendAs(lost).wantProblem("unknown-producer-id")
}

// claimBoth appends a record to each partition of the topic, and claims both.
func (m *rollbackEnv) claimBoth() []openapi.ConsumerClaim {
	m.doJSON("POST", "/topics/t/partitions/0/batches", oneRecordBatch).wantStatus(200)
	m.add(1)
	response := m.doJSON("POST", "/topics/t/consumers/c/claim", `{"member":"w","maxPartitions":2,"ttlMs":3600000}`).
		wantStatus(200)
	claims := decodeBody[openapi.ClaimResponse](response).Claims
	if n := len(claims); n != 2 {
		m.t.Fatalf("got %d leases, want 2", n)
	}
	return claims
}

// commitWithin commits the records of some claims in one transaction, each with the same cursor.
func (m *rollbackEnv) commitWithin(cursor string, claims ...openapi.ConsumerClaim) *response {
	commits := make([]string, len(claims))
	for i, c := range claims {
		const format = `{"topic":"t","consumer":"c","partition":%d,"nextOffset":%d,"generation":%d,"within":%q}`
		commits[i] = fmt.Sprintf(format, c.Partition, c.NextOffset, c.Generation, cursor)
	}
	return m.doJSON("POST", "/transactions", `{"commits":[`+strings.Join(commits, ",")+`]}`)
}

func TestTransactionChecksEachCommitInItsOwnPartition(t *testing.T) {
	t.Parallel()
	m := newRollbackEnv(t)
	claims := m.claimBoth()
	intact, rolledBack := claims[0], claims[1]
	snapshot := m.snapshot()
	m.add(5)
	cursor := m.cursorOf("/topics/t/records")
	m.restartOn(snapshot)
	m.add(8)

	got := m.commitWithin(cursor, intact, rolledBack).wantProblem("consumer-fenced").Errors[0].Pointer
	if got != "/commits/1" {
		t.Errorf("pointer: got %v, want /commits/1", got)
	}
	got = m.commitWithin(cursor, rolledBack, intact).wantProblem("consumer-fenced").Errors[0].Pointer
	if got != "/commits/0" {
		t.Errorf("pointer: got %v, want /commits/0", got)
	}
	m.commitWithin(cursor, intact).wantStatus(200)
}

func TestRollbackIssuesNoGenerationAgain(t *testing.T) {
	t.Parallel()
	m := newRollbackEnv(t)
	if got := m.claimBoth()[0].Generation; got != 1 {
		t.Errorf("generation = %d, want 1, since a new store cannot have been rolled back", got)
	}

	snapshot := m.snapshot()
	lost := m.claimBoth()
	m.restartOn(snapshot)
	current := m.claimBoth()

	m.commitWithin("", lost[0]).wantProblem("consumer-fenced")
	m.commitWithin("", current[0]).wantStatus(200)
	if got := m.claimBoth()[0].Generation; got != current[0].Generation+2 {
		t.Errorf("generation = %d, want %d, since only the first one after startup skips ahead",
			got, current[0].Generation+2)
	}
}

// The disk snapshot is booted while the old machine is still serving.
func TestRollbackIsNoticedIfTheSnapshotWasBootedEarly(t *testing.T) {
	t.Parallel()
	m := newRollbackEnv(t)
	claims := m.claimBoth()
	snapshot := m.snapshot()

	original := &rollbackEnv{env: m.env}
	m.start(t, snapshot)
	original.add(1)
	lost, intact := original.cursorOf(secondPartition+"/records"), original.cursorOf("/topics/t/partitions/0/records")
	m.add(8)

	m.get("/topics/t/partitions/0/records?cursor=" + intact).wantStatus(200)
	m.get(secondPartition + "/records?cursor=" + lost).wantProblem("position-lost")
	m.commitWithin(lost, claims[1]).wantProblem("consumer-fenced")

	// This cursor is newer than every record of the second machine, and only its second partition is beyond the end.
	original.add(8)
	newest := original.cursorOf("/topics/t/records")
	m.get("/topics/t/records?cursor=" + newest).wantProblem("position-lost")
}

// lookupCounter is an engine that counts how often batch headers are looked up.
type lookupCounter struct {
	*bolt.Store
	lookups atomic.Int64
}

func (c *lookupCounter) Headers(ctx context.Context, p store.Partition, offset int64, limit int) ([]store.BatchHeader, error) {
	c.lookups.Add(1)
	return c.Store.Headers(ctx, p, offset, limit)
}

func TestOnlyCursorsFromBeforeStartupCostALookup(t *testing.T) {
	t.Parallel()
	m := newRollbackEnv(t)
	m.add(1)
	old := m.cursorOf(secondPartition + "/records")
	m.stop()

	engine := &lookupCounter{Store: openBoltWithOptions(t, m.dir, bolt.Options{Now: m.now})}
	m.env = newEnvWithStore(t, engine)
	m.get(secondPartition + "/records?cursor=" + old).wantStatus(200) // the topic has not changed
	m.add(1)
	recent := m.cursorOf(secondPartition + "/records")
	m.doJSON("PATCH", "/topics/t", `{"label":"a change of the topic keeps its first arrival"}`).wantStatus(200)
	m.add(1)

	m.get(secondPartition + "/records?cursor=" + recent).wantStatus(200)
	if got := engine.lookups.Load(); got != 0 {
		t.Errorf("lookups: got %v, want 0", got)
	}
	m.get(secondPartition + "/records?cursor=" + old).wantStatus(200)
	if got := engine.lookups.Load(); got != 1 {
		t.Errorf("lookups: got %v, want 1", got)
	}
}
