package kafka

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store"
)

var countingStart = time.Date(2026, 3, 1, 12, 30, 0, 0, time.UTC)

func newTestKeyCounter(limit int64, producerLifetime time.Duration) *keyCounter {
	var c keyCounter
	c.init(limit, producerLifetime, 30*24*time.Hour)
	return &c
}

// deliverCounts applies the changes of one counter to all, as the settings topic does.
func deliverCounts(from *keyCounter, now time.Time, to ...*keyCounter) {
	grown, expired := from.changes(now)
	for _, c := range append(to, from) {
		for id, keys := range grown {
			c.applyRecord(id, strconv.AppendInt(nil, keys, 10))
		}
		for _, id := range expired {
			c.applyRecord(id, nil)
		}
	}
}

func TestKeysCountUntilTheyExpire(t *testing.T) {
	const day = 24 * time.Hour
	for _, test := range []struct {
		lifetime, after time.Duration
		want            int64
	}{
		{7 * day, 7 * day, 1 + keysPerGroup},
		{7 * day, 7*day + time.Hour, keysPerGroup},
		{7 * day, 30*day + time.Hour, 0},
		{time.Hour, time.Hour, 1 + keysPerGroup},
		{time.Hour, time.Hour + 3*time.Minute, keysPerGroup},
	} {
		c := newTestKeyCounter(0, test.lifetime)
		c.add(keyAsProducer, countingStart)
		c.add(keyAsGroup, countingStart)

		if got := c.estimate(countingStart.Add(test.after)); got != test.want {
			t.Errorf("with an expiry of %v, the estimate after %v is %d, want %d", test.lifetime, test.after, got, test.want)
		}
	}
}

func TestCountsOfAStoppedGatewayAreDeletedWhenTheyExpire(t *testing.T) {
	stopped, running := newTestKeyCounter(2, time.Hour), newTestKeyCounter(2, time.Hour)
	stopped.add(keyAsProducer, countingStart)
	deliverCounts(stopped, countingStart, running)
	if err := running.checkBelowLimit(countingStart); err != nil {
		t.Errorf("with 1 of 2 keys: got %v, want no error", err)
	}

	running.add(keyAsProducer, countingStart)
	err := running.checkBelowLimit(countingStart)
	if store.CodeOf(err) != store.CodeOverloaded || !strings.Contains(err.Error(), "--kafka-max-keys") {
		t.Errorf("with 2 of 2 keys: got %v, want overloaded with the name of the flag", err)
	}

	later := countingStart.Add(2 * time.Hour)
	if _, expired := running.changes(later); len(expired) != 2 {
		t.Errorf("%d counts are to be deleted, want those of both gateways", len(expired))
	}
	deliverCounts(running, later)
	if err := running.checkBelowLimit(later); err != nil || len(running.counts) > 0 {
		t.Errorf("after the expiry: got %v and the counts %v, want neither", err, running.counts)
	}
}

// A gateway that may not read the brokers' settings can assume too short an expiry.
func TestGatewayWithAShorterExpiryKeepsTheCountsOfOthers(t *testing.T) {
	informed, guessing := newTestKeyCounter(0, 7*24*time.Hour), newTestKeyCounter(0, 24*time.Hour)
	informed.add(keyAsProducer, countingStart)
	deliverCounts(informed, countingStart, guessing)

	later := countingStart.Add(48 * time.Hour)
	deliverCounts(guessing, later, informed)

	if got := informed.estimate(later); got != 1 {
		t.Errorf("after two of seven days the estimate is %d, want 1", got)
	}
}

func TestKeysThatArriveDuringAWriteAreSharedNextTime(t *testing.T) {
	c := newTestKeyCounter(0, time.Hour)
	c.add(keyAsProducer, countingStart)
	written, _ := c.changes(countingStart)

	c.add(keyAsProducer, countingStart)
	for id := range written {
		c.applyRecord(id, []byte("1"))
	}

	if grown, _ := c.changes(countingStart); len(grown) != 1 || c.estimate(countingStart) != 2 {
		t.Errorf("the estimate is %d, and %v is to be shared; want 2 for both", c.estimate(countingStart), grown)
	}
	deliverCounts(c, countingStart)
	if grown, _ := c.changes(countingStart); len(grown) > 0 {
		t.Errorf("%v is to be shared again, want nothing", grown)
	}
}

func FuzzKeyCountRecord(f *testing.F) {
	f.Add("keys/ABC/producers/1772368200/3600", []byte("17"))
	f.Add("keys/ABC/groups/-1/0", []byte("-5"))
	f.Add("0123abcd/push/groups/1", []byte(`{"name":"push"}`))

	f.Fuzz(func(t *testing.T, key string, value []byte) {
		id, ok := parseKeyCountID(key)
		if !ok {
			return
		}
		if !strings.HasPrefix(key, keyCountPrefix) {
			t.Fatalf("%q is taken for a count, but can be a setting", key)
		}

		c := newTestKeyCounter(0, time.Hour)
		c.applyRecord(id, value)
		if got := c.estimate(countingStart); got < 0 {
			t.Fatalf("the value %q makes the estimate %d, want at least 0", value, got)
		}
	})
}

// A gateway counts on while its record is in flight, and a write that timed out can land after a later one.
func TestOutdatedRecordDoesNotLowerACount(t *testing.T) {
	c := newTestKeyCounter(0, time.Hour)
	c.add(keyAsProducer, countingStart)
	inFlight, _ := c.changes(countingStart)
	c.add(keyAsProducer, countingStart)

	for id, keys := range inFlight {
		c.applyRecord(id, strconv.AppendInt(nil, keys, 10))
	}

	if got := c.estimate(countingStart); got != 2 {
		t.Errorf("the estimate is %d, want 2", got)
	}
}

func TestCountsLastForTheLongestPossibleExpiry(t *testing.T) {
	const day = 24 * time.Hour
	for expiry, want := range map[producerExpiry]time.Duration{
		{duration: day, isAssumed: true}: 7 * day,
		{duration: 3 * day}:              3 * day,
		{duration: time.Second}:          day,
	} {
		c := newTestKeyCounter(0, day)
		c.add(keyAsProducer, countingStart)

		c.followExpiry(expiry)

		atEnd, later := c.estimate(countingStart.Add(want)), c.estimate(countingStart.Add(want+time.Hour))
		if atEnd != 1 || later != 0 {
			t.Errorf("%+v: the estimate is %d after %v, and %d an hour later; want 1 and 0", expiry, atEnd, want, later)
		}
	}
}

func TestCountedProducersAreBoundedAndExpire(t *testing.T) {
	var c countedProducers
	start := time.Now().Add(-24 * time.Hour)
	for i, want := range []bool{true, false, true} {
		after := time.Duration(i) * 40 * time.Minute
		if got := c.add(producerPartitionKey{}, start.Add(after), time.Hour); got != want {
			t.Errorf("after %v of an hour, add = %t, want %t", after, got, want)
		}
	}

	for id := range int64(maxCountedProducers + 10) {
		c.add(producerPartitionKey{id: id}, start, time.Hour)
	}
	if got := len(c.expiresAt); got != maxCountedProducers {
		t.Errorf("%d producers are remembered, want %d", got, maxCountedProducers)
	}

	c.deleteExpired(t.Context())
	if got := len(c.expiresAt); got != 0 {
		t.Errorf("%d expired producers are remembered, want none", got)
	}
}
