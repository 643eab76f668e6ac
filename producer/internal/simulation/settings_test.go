package simulation

import "time"

const (
	// sizeLimit is the size of the largest request that the proxy takes, or else of the largest batch of input or
	// results.
	sizeLimit = 16 << 10
	// never is a timeout that no run reaches.
	never = 12 * time.Hour
)

// settings hold for a whole run. The fields are exported so that package fmt prints times with their units.
type settings struct {
	Partitions int
	Keys       int           // in each partition
	Latency    time.Duration // of every request
	ProxyLimit bool          // a proxy enforces sizeLimit, and not the topic
	// KeysExpire makes the push's idempotency keys expire at once, so only positions prevent a second dead letter.
	KeysExpire     bool
	Lease          time.Duration // of the workers
	RequestTimeout time.Duration

	// These are the producer's.
	BatchBytes      int
	InFlight        int
	DeliveryTimeout time.Duration
	FuturePercent   int           // This share of the records is sent with a future, and the rest with a callback.
	ProducerExpiry  time.Duration // The input topic expires a producer that has been idle for this long.
}

func chooseSettings(rng random) settings {
	lease := pick(rng, 3*time.Second, 6*time.Second, 12*time.Second, 30*time.Second)
	return settings{
		Partitions:      pick(rng, 2, 2, 3, 4),
		Keys:            pick(rng, 2, 8, 50),
		Latency:         pick(rng, time.Millisecond, 10*time.Millisecond, 100*time.Millisecond),
		ProxyLimit:      rng.percent(50),
		Lease:           lease,
		RequestTimeout:  pick(rng, lease, 30*time.Second),
		BatchBytes:      pick(rng, 2<<10, 8<<10, 256<<10),
		InFlight:        pick(rng, 1, 5, 5),
		DeliveryTimeout: pick(rng, 35*time.Second, never, never),
		KeysExpire:      rng.percent(30),
		FuturePercent:   pick(rng, 0, 50, 50, 100),
		ProducerExpiry:  pick(rng, 2*time.Second, never, never),
	}
}

// The consumers of the input topic. All but the push are Go workers.
const (
	pushName      = "push"
	serialName    = "serial"
	poolName      = "pool"
	transformName = "transform"
)

// readerSettings are those of one consumer.
type readerSettings struct {
	CallTime    time.Duration // the longest that the handler or the target takes for a good record
	Retries     bool          // without them, the handler never fails
	Letters     bool          // dead letters; without them, no record fails permanently
	MaxAttempts int
	Concurrency int

	// These are only for workers.
	Programs   int
	Workers    int // in each program
	MaxRecords int
	Named      bool // a program keeps its member name when it starts again
}

func chooseReaderSettings(rng random, name string) readerSettings {
	s := readerSettings{
		CallTime:    pick(rng, time.Millisecond, 30*time.Millisecond, 400*time.Millisecond),
		Retries:     name == pushName || rng.percent(75),
		MaxAttempts: pick(rng, 1, 2),
	}

	s.Letters = s.Retries && rng.percent(70)
	if name == pushName {
		s.Concurrency = pick(rng, 1, 4, 16, 16)
		return s
	}

	s.Programs, s.MaxRecords, s.Named = pick(rng, 1, 1, 2), pick(rng, 0, 0, 5), rng.percent(50)
	if name == poolName {
		s.Concurrency = pick(rng, 2, 4, 16)
	} else {
		s.Workers = pick(rng, 1, 1, 2)
	}
	return s
}
