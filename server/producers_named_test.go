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
	if first.Name != "importer" {
		t.Errorf("first.Name = %q, want %q", first.Name, "importer")
	}
	if *first.Epoch != 0 {
		t.Errorf("first.Epoch = %d, want 0", *first.Epoch)
	}
	if len(first.Partitions) != 0 {
		t.Errorf("len(first.Partitions) = %d, want 0", len(first.Partitions))
	}

	for seq := range 3 {
		e.doJSON("POST", p+"/batches", namedProducerBatch(first, seq, "a")).wantStatus(200)
	}

	second := decodeBody[openapi.Producer](e.do("PUT", "/producers/importer", "").wantStatus(200))
	if second.PID != first.PID || *second.Epoch != 1 || len(second.Partitions) != 1 {
		t.Fatalf("second claim = %+v, want pid %d, epoch 1 and one partition", second, first.PID)
	}
	for _, partition := range []string{p, e.createTopic("new")} { // the claim counts before the first batch, too
		got := e.doJSON("POST", partition+"/batches", namedProducerBatch(second, 4, "a"), "Prefer: wait=0").
			wantProblem("out-of-order-sequence")
		if *got.CurrentEpoch.Value != 1 {
			t.Errorf("%s: CurrentEpoch = %d, want 1", partition, *got.CurrentEpoch.Value)
		}
	}

	at := second.Partitions[0]
	if *at.NextSeq != 3 {
		t.Errorf("at.NextSeq = %d, want 3", *at.NextSeq)
	}
	if *at.LastOffset != 2 {
		t.Errorf("at.LastOffset = %d, want 2", *at.LastOffset)
	}
	if at.ExpiresAt != nil {
		t.Errorf("at.ExpiresAt = %v, want nil", *at.ExpiresAt)
	}

	// The previous instance is fenced, and learns whether its batches were stored.
	got := e.doJSON("POST", p+"/batches", namedProducerBatch(first, 3, "a")).wantProblem("producer-fenced")
	if got.Outcome != openapi.NotApplied {
		t.Errorf("new batch: Outcome = %v, want %v", got.Outcome, openapi.NotApplied)
	}
	got = e.doJSON("POST", p+"/batches", namedProducerBatch(first, 2, "a")).wantProblem("producer-fenced")
	if got.Outcome != openapi.Applied {
		t.Errorf("stored batch: Outcome = %v, want %v", got.Outcome, openapi.Applied)
	}

	// Sequences continue across epochs. A sequence of an earlier epoch is a duplicate only with the same records.
	retried := e.doJSON("POST", p+"/batches", namedProducerBatch(second, 2, "a")).wantStatus(200)
	if got := decodeBody[openapi.AppendResponse](retried); !got.Duplicate {
		t.Errorf("retry in the new epoch = %+v, want a duplicate", got)
	}
	e.doJSON("POST", p+"/batches", namedProducerBatch(second, 2, "other file")).wantProblem("sequence-reused")
	e.doJSON("POST", p+"/batches", namedProducerBatch(second, 3, "b")).wantStatus(200)

	ahead := second
	ahead.Epoch = new(int64(2))
	got = e.doJSON("POST", p+"/batches", namedProducerBatch(ahead, 0, "b")).wantProblem("producer-fenced")
	if strings.Contains(got.Detail, "replaced") {
		t.Errorf("unclaimed epoch: detail = %q, want it not to say replaced", got.Detail)
	}
	if got := errorPointers(e.do("DELETE", p+"/producers/"+decimal(first.PID), "").wantProblem(invalid)); got[0] != "/pid" {
		t.Errorf("error pointers = %q, want /pid first", got)
	}

	seen := decodeBody[openapi.Producer](e.get("/producers/importer").wantStatus(200))
	if *seen.Epoch != 1 {
		t.Errorf("a GET must not claim the name: seen.Epoch = %d, want 1", *seen.Epoch)
	}
	if *seen.Partitions[0].NextSeq != 4 {
		t.Errorf("a GET must not claim the name: seen.Partitions[0].NextSeq = %d, want 4", *seen.Partitions[0].NextSeq)
	}
	e.get("/producers").wantStatus(200)
	e.get("/producers?sort=expiresAt").wantStatus(200)
	e.get("/producers/" + decimal(first.PID)).wantStatus(200)

	e.do("DELETE", "/producers/importer", "").wantStatus(204)
	e.get("/producers/importer").wantProblem("unknown-producer-id")
	e.do("DELETE", "/producers/importer", "").wantProblem("unknown-producer-id")
	e.doJSON("POST", p+"/batches", namedProducerBatch(second, 4, "b")).wantProblem("unknown-producer-id")
	anew := decodeBody[openapi.Producer](e.do("PUT", "/producers/importer", "").wantStatus(201))
	if anew.PID == first.PID || len(anew.Partitions) != 0 {
		t.Errorf("claim after the deletion = %+v, want a new pid without partitions", anew)
	}
}

func TestInvalidProducerNames(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	for _, name := range []string{"12", "007", "a%20b", "..", "a%2Fb"} {
		for _, method := range []string{"PUT", "DELETE"} {
			if got := errorPointers(e.do(method, "/producers/"+name, "").wantProblem(invalid)); got[0] != "/producer" {
				t.Errorf("%s %s: error pointers = %q, want /producer first", method, name, got)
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
		t.Errorf("after the refused claims: Epoch = %d, want 0", *got.Epoch)
	}

	l.do("DELETE", "/producers/importer", "", l.root).wantStatus(204)
	l.do("PUT", "/producers/importer", "", bob).wantStatus(201)
}

// A name from before access control was enabled goes to the first principal that claims it, unless that principal may
// not use its topics. A principal that deleted the name could cause all its records to be stored again.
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

	got := decodeBody[openapi.Producer](l.do("PUT", "/producers/importer", "", shop).wantStatus(200))
	if *got.Partitions[0].NextSeq != 1 {
		t.Errorf("Partitions[0].NextSeq = %d, want 1", *got.Partitions[0].NextSeq)
	}
}
