package server_test

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/bolt"
)

// machine is a server with the topic t, of two partitions, whose disk can go back in time.
type machine struct {
	*env
	dir   string
	ticks atomic.Int64 // no two writes share a millisecond
}

const secondOfT = "/topics/t/partitions/1"

func newMachine(t *testing.T) *machine {
	t.Helper()
	m := &machine{}
	m.start(t, t.TempDir())
	m.json("PUT", "/topics/t", `{"partitions":2}`).is(201)
	return m
}

func (m *machine) start(tb testing.TB, dir string) {
	tb.Helper()
	now := func() time.Time { return time.Now().Add(time.Duration(m.ticks.Add(1)) * time.Millisecond) }
	m.env, m.dir = newEnvOver(tb, newBolt(tb, dir, bolt.Options{Now: now})), dir
}

func (m *machine) stop() {
	m.server.Drain()
	if err := m.store.Close(); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) restartOn(dir string) {
	m.stop()
	m.start(m.t, dir)
}

func (m *machine) snapshot() string {
	m.stop()
	dir := m.t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(m.dir)); err != nil {
		m.t.Fatal(err)
	}
	m.start(m.t, m.dir)
	return dir
}

func (m *machine) add(count int) {
	m.json("POST", secondOfT+"/batches", `{"records":[`+strings.Repeat(`{"value":1},`, count-1)+`{"value":1}]}`).is(200)
}

func (m *machine) cursorOf(path string) string {
	return m.unchecked().get(path, "Accept: application/x-ndjson").is(200).header.Get("Next-Cursor")
}

func (m *machine) reportsRollback() bool {
	return strings.Contains(string(m.unchecked().get("/metrics").body), `oncelog_findings_open{code="rolled-back"} 1`)
}

func TestRollbackRefusesLostCursors(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.add(3)
	claim := as[openapi.ClaimResponse](m.json("POST", "/topics/t/consumers/c/claim", `{"member":"w","ttlMs":3600000}`).is(200)).Claims[0]
	kept, snapshot := m.cursorOf("/topics/t/records"), m.snapshot()
	m.add(5)
	ofTopic, ofPartition := m.cursorOf("/topics/t/records"), m.cursorOf(secondOfT+"/records")
	m.restartOn(snapshot)

	commit := func(next int, within string) string {
		return fmt.Sprintf(`"nextOffset":%d,"generation":%d,"within":%q`, next, claim.Generation, within)
	}
	for _, happen := range []func(){
		func() {}, // the cursors lie beyond the end
		func() { m.add(8) },
		func() {
			m.json("POST", secondOfT+"/erase", `{"offsets":[7]}`).is(200)
			m.do("POST", "/tidy", "").is(204)
		},
		func() { m.restartOn(m.dir) },
	} {
		happen()
		for _, path := range []string{
			"/topics/t/records?cursor=" + ofTopic, "/topics/t/export.csv?cursor=" + ofTopic, "/topics/t/export.csv?until=" + ofTopic,
			secondOfT + "/records?cursor=" + ofPartition, secondOfT + "/records?offset=1&within=" + ofPartition,
		} {
			m.get(path).problem("position-lost")
		}
		m.get("/topics/t/records", "Accept: text/event-stream", "Last-Event-ID: "+ofTopic).problem("position-lost")
		m.get(secondOfT+"/records", "Accept: text/event-stream", "Last-Event-ID: "+ofPartition).problem("position-lost")
		m.json("POST", secondOfT+"/erase", `{"offsets":[2],"cursor":"`+ofPartition+`"}`).problem("position-lost")
		m.json("PUT", "/topics/t/consumers/c/partitions/1", "{"+commit(8, ofPartition)+"}").problem("consumer-fenced")
		m.json("POST", "/transactions", `{"commits":[{"topic":"t","consumer":"c","partition":1,`+commit(8, ofPartition)+"}]}").problem("consumer-fenced")

		m.get("/topics/t/records?cursor=" + kept).is(200)
		m.json("PUT", "/topics/t/consumers/c/partitions/1", "{"+commit(3, claim.Cursor)+"}").is(200)
	}
	m.until("the rollback is a finding", m.reportsRollback)
	m.json("PUT", "/topics/t/consumers/c/partitions/1", "{"+commit(3, "no cursor")+"}").problem("malformed-request")
}

// A cursor that was made beside appends must not have a time from before its last record.
func TestRestartKeepsCursors(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.add(1)
	next, stream := m.unchecked().follow(t.Context(), secondOfT+"/records")
	var appends sync.WaitGroup
	var enough atomic.Bool
	appends.Go(func() {
		for i := 0; i < 100 || !enough.Load() && i < 1000; i++ {
			m.add(1)
		}
	})
	var reads []string
	for range 30 {
		for _, path := range []string{"records?limit=10000", "records?from=latest", "export.ndjson", "export.ndjson?until=2100-01-01T00:00:00Z"} {
			reads = append(reads, "/topics/t/records?limit=1&cursor="+m.cursorOf("/topics/t/"+path))
		}
		reads = append(reads, secondOfT+"/records?limit=1&cursor="+record(t, next).id)
	}
	enough.Store(true)
	appends.Wait()
	stream.Body.Close()
	m.json("PATCH", "/topics/t", `{"label":"a change of the topic keeps its time"}`).is(200)
	idle := m.cursorOf("/topics/t/records?from=latest")
	end := m.records(secondOfT).NextOffset

	m.restartOn(m.dir)
	if now := m.cursorOf("/topics/t/records?cursor=" + idle); now != idle {
		t.Errorf("the cursor of an idle topic has changed from %s to %s", idle, now)
	}
	m.add(1)
	for _, path := range reads {
		m.get(path).is(200)
	}
	m.do("DELETE", fmt.Sprint(secondOfT, "/records?before=", end), "").is(200)
	m.get("/topics/t/records?cursor=" + idle).is(200)
	if m.reportsRollback() {
		t.Error("a restart is reported as a rollback")
	}
}

func TestRollbackIssuesNoIDAgain(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	newID := func(headers ...string) int64 {
		return as[openapi.ProducerID](m.json("POST", "/producers", "", headers...).is(201)).PID
	}
	appendAs := func(id int64) *answer {
		return m.json("POST", secondOfT+"/batches", fmt.Sprintf(`{"pid":%d,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`, id))
	}
	first, random := newID(), newID("Prefer: wait=5, Random-ID")
	if after := newID("Prefer: random-id"); first != 0 || random < 1<<29 || after != random+1 {
		t.Errorf("a new store issues %d, and on request %d and %d", first, random, after)
	}
	appendAs(first).is(200)

	snapshot := m.snapshot()
	lost := newID()
	m.restartOn(snapshot)
	appendAs(newID()).is(200)
	appendAs(random).is(200)
	appendAs(lost).problem("unknown-producer-id")

	named := as[openapi.Producer](newMachine(t).json("PUT", "/producers/job", "", "Prefer: random-id").is(201))
	if named.PID < 1<<29 {
		t.Errorf("a name gets the id %d, which another new store would issue too", named.PID)
	}
}
