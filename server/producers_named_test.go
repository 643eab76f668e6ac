package server_test

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
)

func TestNamedProducer(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	p := e.createTopic("t")
	first := decodeBody[openapi.Producer](e.do("PUT", "/producers/importer", "").wantStatus(201))
	if first.Name != "importer" || *first.Epoch != 0 || len(first.Partitions) != 0 {
		t.Errorf("%+v", first)
	}
	for seq := range 3 {
		e.doJSON("POST", p+"/batches", namedProducerBatch(first, seq, "a")).wantStatus(200)
	}
	second := decodeBody[openapi.Producer](e.do("PUT", "/producers/importer", "").wantStatus(200))
	if second.PID != first.PID || *second.Epoch != 1 || len(second.Partitions) != 1 {
		t.Fatalf("%+v", second)
	}
	for _, partition := range []string{p, e.createTopic("new")} { // the claim counts before the first batch, too
		if got := e.doJSON("POST", partition+"/batches", namedProducerBatch(second, 4, "a"), "Prefer: wait=0").wantProblem("out-of-order-sequence"); *got.CurrentEpoch.Value != 1 {
			t.Errorf("%+v", got)
		}
	}
	at := second.Partitions[0]
	if *at.NextSeq != 3 || *at.LastOffset != 2 || at.ExpiresAt != nil {
		t.Errorf("%+v", at)
	}
	// The one before is fenced, and learns what became of its batches.
	if got := e.doJSON("POST", p+"/batches", namedProducerBatch(first, 3, "a")).wantProblem("producer-fenced"); got.Outcome != openapi.NotApplied {
		t.Errorf("%+v", got)
	}
	if got := e.doJSON("POST", p+"/batches", namedProducerBatch(first, 2, "a")).wantProblem("producer-fenced"); got.Outcome != openapi.Applied {
		t.Errorf("%+v", got)
	}
	// Sequences go on; what an earlier epoch stored is a duplicate only as the same batch.
	if got := decodeBody[openapi.AppendResponse](e.doJSON("POST", p+"/batches", namedProducerBatch(second, 2, "a")).wantStatus(200)); !got.Duplicate {
		t.Errorf("%+v", got)
	}
	e.doJSON("POST", p+"/batches", namedProducerBatch(second, 2, "other file")).wantProblem("sequence-reused")
	e.doJSON("POST", p+"/batches", namedProducerBatch(second, 3, "b")).wantStatus(200)
	ahead := second
	ahead.Epoch = new(int64(2))
	if got := e.doJSON("POST", p+"/batches", namedProducerBatch(ahead, 0, "b")).wantProblem("producer-fenced"); strings.Contains(got.Detail,
		"replaced") {
		t.Errorf("%+v", got)
	}
	if got := errorPointers(e.do("DELETE", p+"/producers/"+decimal(first.PID), "").wantProblem(invalid)); got[0] != "/pid" {
		t.Errorf("%q", got)
	}

	seen := decodeBody[openapi.Producer](e.get("/producers/importer").wantStatus(200))
	if *seen.Epoch != 1 || *seen.Partitions[0].NextSeq != 4 {
		t.Errorf("looking at it claimed it, or shows something else: %+v", seen)
	}
	e.get("/producers").wantStatus(200)
	e.get("/producers?sort=expiresAt").wantStatus(200)
	e.get("/producers/" + decimal(first.PID)).wantStatus(200)
	e.do("DELETE", "/producers/importer", "").wantStatus(204)
	e.get("/producers/importer").wantProblem("unknown-producer-id")
	e.do("DELETE", "/producers/importer", "").wantProblem("unknown-producer-id")
	e.doJSON("POST", p+"/batches", namedProducerBatch(second, 4, "b")).wantProblem("unknown-producer-id")
	if anew := decodeBody[openapi.Producer](e.do("PUT", "/producers/importer", "").wantStatus(201)); anew.PID == first.PID ||
		len(anew.Partitions) != 0 {
		t.Errorf("%+v", anew)
	}
}

func TestBadNames(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	for _, name := range []string{"12", "007", "a%20b", "..", "a%2Fb"} {
		for _, method := range []string{"PUT", "DELETE"} {
			if got := errorPointers(e.do(method, "/producers/"+name, "").wantProblem(invalid)); got[0] != "/producer" {
				t.Errorf("%s %s: %q", method, name, got)
			}
		}
	}
	e.doJSON("PUT", "/producers/a", `{"epoch":3}`).wantProblem(malformed)
	e.get("/producers/a%20b").wantProblem("unknown-producer-id")
	e.get("/producers/007").wantProblem(malformed)
}

func TestNamesBelongToPrincipals(t *testing.T) {
	t.Parallel()
	l := newAuthEnvWithStore(t, openBolt(t, t.TempDir()), access.Options{})
	alice, bob := l.token(t, "alice", "produce"), l.token(t, "bob", "produce")
	l.do("PUT", "/producers/importer", "", alice).wantStatus(201)
	l.do("PUT", "/producers/importer", "", bob).wantProblem("forbidden")
	l.get("/producers/importer", bob).wantProblem("forbidden")
	l.do("DELETE", "/producers/importer", "", bob).wantProblem("forbidden")
	l.do("PUT", "/producers/importer", "", l.root).wantProblem("forbidden")
	if got := decodeBody[openapi.Producer](l.get("/producers/importer", l.root).wantStatus(200)); *got.Epoch != 0 {
		t.Errorf("%+v", got)
	}

	l.do("DELETE", "/producers/importer", "", l.root).wantStatus(204)
	l.do("PUT", "/producers/importer", "", bob).wantStatus(201)
}

// TestOwnerOfAnOldName: one from before there was access control goes to the first principal that claims it,
// but not to one that may not use the topics. Whoever deleted it could have all its records stored again.
func TestOwnerOfAnOldName(t *testing.T) {
	t.Parallel()
	st := openBolt(t, t.TempDir())
	e := newEnvWithStore(t, st)
	p := e.createTopic("orders")
	old := decodeBody[openapi.Producer](e.do("PUT", "/producers/importer", "").wantStatus(201))
	e.doJSON("POST", p+"/batches", namedProducerBatch(old, 0, "a")).wantStatus(200)

	l := newAuthEnvWithStore(t, st, access.Options{})
	partner, shop := l.token(t, "partner", "produce", "partner"), l.token(t, "shop", "produce", "orders")
	for _, method := range []string{"GET", "PUT", "DELETE"} {
		l.do(method, "/producers/importer", "", partner).wantProblem("forbidden")
	}

	if got := decodeBody[openapi.Producer](l.do("PUT", "/producers/importer", "", shop).wantStatus(200)); *got.Partitions[0].NextSeq != 1 {
		t.Errorf("%+v", got)
	}
}
