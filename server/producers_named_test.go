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
	p := e.topic("t")
	first := as[openapi.Producer](e.do("PUT", "/producers/importer", "").is(201))
	if first.Name != "importer" || *first.Epoch != 0 || len(first.Partitions) != 0 {
		t.Errorf("%+v", first)
	}
	for seq := range 3 {
		e.json("POST", p+"/batches", named(first, seq, "a")).is(200)
	}
	second := as[openapi.Producer](e.do("PUT", "/producers/importer", "").is(200))
	if second.PID != first.PID || *second.Epoch != 1 || len(second.Partitions) != 1 {
		t.Fatalf("%+v", second)
	}
	for _, partition := range []string{p, e.topic("new")} { // the claim counts before the first batch, too
		if got := e.json("POST", partition+"/batches", named(second, 4, "a"), "Prefer: wait=0").problem("out-of-order-sequence"); *got.CurrentEpoch.Value != 1 {
			t.Errorf("%+v", got)
		}
	}
	at := second.Partitions[0]
	if *at.NextSeq != 3 || *at.LastOffset != 2 || at.ExpiresAt != nil {
		t.Errorf("%+v", at)
	}
	// The one before is fenced, and learns what became of its batches.
	if got := e.json("POST", p+"/batches", named(first, 3, "a")).problem("producer-fenced"); got.Outcome != openapi.NotApplied {
		t.Errorf("%+v", got)
	}
	if got := e.json("POST", p+"/batches", named(first, 2, "a")).problem("producer-fenced"); got.Outcome != openapi.Applied {
		t.Errorf("%+v", got)
	}
	// Sequences go on; what an earlier epoch stored is a duplicate only as the same batch.
	if got := as[openapi.AppendResponse](e.json("POST", p+"/batches", named(second, 2, "a")).is(200)); !got.Duplicate {
		t.Errorf("%+v", got)
	}
	e.json("POST", p+"/batches", named(second, 2, "other file")).problem("sequence-reused")
	e.json("POST", p+"/batches", named(second, 3, "b")).is(200)
	ahead := second
	ahead.Epoch = new(int64(2))
	if got := e.json("POST", p+"/batches", named(ahead, 0, "b")).problem("producer-fenced"); strings.Contains(got.Detail,
		"replaced") {
		t.Errorf("%+v", got)
	}
	if got := pointers(e.do("DELETE", p+"/producers/"+decimal(first.PID), "").problem(invalid)); got[0] != "/pid" {
		t.Errorf("%q", got)
	}

	seen := as[openapi.Producer](e.get("/producers/importer").is(200))
	if *seen.Epoch != 1 || *seen.Partitions[0].NextSeq != 4 {
		t.Errorf("looking at it claimed it, or shows something else: %+v", seen)
	}
	e.get("/producers").is(200)
	e.get("/producers?sort=expiresAt").is(200)
	e.get("/producers/" + decimal(first.PID)).is(200)
	e.do("DELETE", "/producers/importer", "").is(204)
	e.get("/producers/importer").problem("unknown-producer-id")
	e.do("DELETE", "/producers/importer", "").problem("unknown-producer-id")
	e.json("POST", p+"/batches", named(second, 4, "b")).problem("unknown-producer-id")
	if anew := as[openapi.Producer](e.do("PUT", "/producers/importer", "").is(201)); anew.PID == first.PID ||
		len(anew.Partitions) != 0 {
		t.Errorf("%+v", anew)
	}
}

func TestBadNames(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t).unchecked()
	for _, name := range []string{"12", "007", "a%20b", "..", "a%2Fb"} {
		for _, method := range []string{"PUT", "DELETE"} {
			if got := pointers(e.do(method, "/producers/"+name, "").problem(invalid)); got[0] != "/producer" {
				t.Errorf("%s %s: %q", method, name, got)
			}
		}
	}
	e.json("PUT", "/producers/a", `{"epoch":3}`).problem(malformed)
	e.get("/producers/a%20b").problem("unknown-producer-id")
	e.get("/producers/007").problem(malformed)
}

func TestNamesBelongToPrincipals(t *testing.T) {
	t.Parallel()
	l := newLockedEnvOver(t, openBolt(t, t.TempDir()), access.Options{})
	alice, bob := l.token(t, "alice", "produce"), l.token(t, "bob", "produce")
	l.do("PUT", "/producers/importer", "", alice).is(201)
	l.do("PUT", "/producers/importer", "", bob).problem("forbidden")
	l.get("/producers/importer", bob).problem("forbidden")
	l.do("DELETE", "/producers/importer", "", bob).problem("forbidden")
	l.do("PUT", "/producers/importer", "", l.root).problem("forbidden")
	if got := as[openapi.Producer](l.get("/producers/importer", l.root).is(200)); *got.Epoch != 0 {
		t.Errorf("%+v", got)
	}

	l.do("DELETE", "/producers/importer", "", l.root).is(204)
	l.do("PUT", "/producers/importer", "", bob).is(201)
}

// TestOwnerOfAnOldName: one from before there was access control goes to the first principal that claims it,
// but not to one that may not use the topics. Whoever deleted it could have all its records stored again.
func TestOwnerOfAnOldName(t *testing.T) {
	t.Parallel()
	st := openBolt(t, t.TempDir())
	e := newEnvOver(t, st)
	p := e.topic("orders")
	old := as[openapi.Producer](e.do("PUT", "/producers/importer", "").is(201))
	e.json("POST", p+"/batches", named(old, 0, "a")).is(200)

	l := newLockedEnvOver(t, st, access.Options{})
	partner, shop := l.token(t, "partner", "produce", "partner"), l.token(t, "shop", "produce", "orders")
	for _, method := range []string{"GET", "PUT", "DELETE"} {
		l.do(method, "/producers/importer", "", partner).problem("forbidden")
	}

	if got := as[openapi.Producer](l.do("PUT", "/producers/importer", "", shop).is(200)); *got.Partitions[0].NextSeq != 1 {
		t.Errorf("%+v", got)
	}
}
