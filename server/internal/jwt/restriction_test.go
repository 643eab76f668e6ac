package jwt

import (
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/server/internal/jwt/jwttest"
)

// The test is not parallel, because it measures the heap.
func TestVerifiedTokenDoesNotGrowWithTheRulesOfOthers(t *testing.T) {
	const ruleCount, tokenCount, maxBytesPerToken = 1000, 200, 10 << 10

	key := newEd25519Key()
	rules := slices.Repeat([]Rule{ruleFor(FixedSource(publicKeys(t, key.JWK())))}, ruleCount)
	for i := range rules {
		rules[i].Conditions = []string{fmt.Sprint("shop=", i)}
		rules[i].RecordKey = fmt.Sprintf("shop%d:{sub}", i)
		rules[i].RecordKeyPrefixes = []string{fmt.Sprintf("shop%d.", i)}
	}
	v := verifierFor(rules...)

	before := liveHeapBytes()
	results := make([]Result, tokenCount)
	for i := range results {
		claims := jwttest.Claims("shop", fmt.Sprint("user", i)).With(fields{"shop": 0})
		results[i] = wantAccepted(t, v, "a user of the first shop", key.Sign(claims))
	}

	if size := (liveHeapBytes() - before) / tokenCount; size > maxBytesPerToken {
		t.Errorf("each verified token keeps %d bytes, want at most %d", size, maxBytesPerToken)
	}

	want := []Restriction{{Template: "shop999:{sub}", RecordKey: "shop999:user7"}}
	if got := results[7].Restrictions("shop999.orders"); !slices.Equal(got, want) {
		t.Errorf("the restrictions in another shop's topic are %+v, want %+v", got, want)
	}
}

func liveHeapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
