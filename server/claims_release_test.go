package server_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
)

func TestReleaseIsValidated(t *testing.T) {
	t.Parallel()
	e := newEnv(t).unchecked()
	e.createTopic("t")

	for _, c := range []struct{ release, code, pointer string }{
		{"[" + strings.Repeat("1,", 1024) + "1]", "invalid-argument", "/release"},
		{"[1,0]", malformed, "/release/1"},
		{"1", malformed, "/release"},
	} {
		refusal := e.doJSON("POST", billingPath+"/claim", `{"member":"a","release":`+c.release+`}`).wantProblem(c.code)
		if got := refusal.Errors[0].Pointer; got != c.pointer {
			t.Errorf("pointer = %q, want %q", got, c.pointer)
		}
	}
	e.get(billingPath).wantProblem("unknown-consumer")
}

// storeWithUnreadablePartition fails to read partition 2.
type storeWithUnreadablePartition struct{ *memory.Store }

func (s storeWithUnreadablePartition) Read(ctx context.Context, r store.Read) (store.Records, error) {
	if r.Partition.Number == 2 {
		return store.Records{}, store.Errorf(store.CodeRecordsDamaged, "the checksum is wrong")
	}
	return s.Store.Read(ctx, r)
}

func wantClaimedPartitions(t *testing.T, claims []openapi.ConsumerClaim, want ...int) {
	t.Helper()
	got := convertEach(claims, func(c openapi.ConsumerClaim) int { return c.Partition })
	if !slices.Equal(got, want) {
		t.Fatalf("claimed partitions = %v, want %v", got, want)
	}
}

func TestUnreadablePartitionHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	e := newEnvWithStore(t, storeWithUnreadablePartition{memory.Open(memory.Options{})})
	e.doJSON("PUT", "/topics/t", `{"partitions":5}`).wantStatus(201)
	fillTopic(e, "t", 1, 1, 0, 1, 2, 3, 4)

	wantClaimedPartitions(t, e.claim(`"a","maxPartitions":5`), 0, 1)
	e.doJSON("POST", billingPath+"/claim", `{"member":"b","maxPartitions":5}`).wantProblem("records-damaged")
	wantClaimedPartitions(t, e.claim(`"c","maxPartitions":5`), 3, 4)
}

// storeWithClaimHook calls afterClaim between a claim and the reads that follow it.
type storeWithClaimHook struct {
	*memory.Store
	afterClaim func()
}

func (s storeWithClaimHook) Claim(ctx context.Context, c store.Claim) ([]store.Lease, error) {
	defer s.afterClaim()
	return s.Store.Claim(ctx, c)
}

func TestRecordsThatArriveDuringAClaimCostNoSecondWrite(t *testing.T) {
	t.Parallel()
	var e *env
	var engineClaims atomic.Int32
	e = newEnvWithStore(t, storeWithClaimHook{memory.Open(memory.Options{}), func() {
		engineClaims.Add(1)
		fillTopic(e, "t", 10, 1, 0)
	}})
	e.doJSON("PUT", "/topics/t", `{"partitions":4}`).wantStatus(201)
	fillTopic(e, "t", 2, 1, 0, 1, 2, 3)

	claims := e.claim(`"a","maxPartitions":4,"limit":6`)

	sizes := convertEach(claims, func(c openapi.ConsumerClaim) int { return len(c.Records) })
	if want := []int{4, 1, 1}; !slices.Equal(sizes, want) || engineClaims.Load() != 1 {
		t.Errorf("got pages of %v records with %d claims in the engine, want %v with 1", sizes, engineClaims.Load(), want)
	}
}
