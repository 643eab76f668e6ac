package simulation

import "time"

const (
	// sizeLimit is the size of the largest request that the proxy takes, or else of the largest batch of input or results.
	sizeLimit = 16 << 10
	// never is a timeout that no run reaches.
	never = 12 * time.Hour
)

// settings hold for a whole run. The fields are exported so that package fmt prints times with their units.
type settings struct {
	Partitions     int
	Keys           int           // in each partition
	Latency        time.Duration // of every request
	ProxyLimit     bool          // a proxy enforces sizeLimit, and not the topic
	KeysExpire     bool          // the idempotency keys of the push do so at once, so only positions prevent a second letter
	Lease          time.Duration // of the workers
	RequestTimeout time.Duration

	// These are the producer's.
	BatchBytes      int
	InFlight        int
	DeliveryTimeout time.Duration
	FuturePercent   int           // This share of the records is sent with a future, and the rest with a callback.
	ProducerExpiry  time.Duration // The input topic expires a producer that has been idle for this long.
}

func chooseSettings(d dice) settings {
	lease := pick(d, 3*time.Second, 6*time.Second, 12*time.Second, 30*time.Second)
	return settings{
		Partitions:      pick(d, 2, 2, 3, 4),
		Keys:            pick(d, 2, 8, 50),
		Latency:         pick(d, time.Millisecond, 10*time.Millisecond, 100*time.Millisecond),
		ProxyLimit:      d.percent(50),
		Lease:           lease,
		RequestTimeout:  pick(d, lease, 30*time.Second),
		BatchBytes:      pick(d, 2<<10, 8<<10, 256<<10),
		InFlight:        pick(d, 1, 5, 5),
		DeliveryTimeout: pick(d, 35*time.Second, never, never),
		KeysExpire:      d.percent(30),
		FuturePercent:   pick(d, 0, 50, 50, 100),
		ProducerExpiry:  pick(d, 2*time.Second, never, never),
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
	Letters     bool          // without them, no record fails for good
	MaxAttempts int
	Concurrency int

	// These are only for workers.
	Programs   int
	Workers    int // in each program
	MaxRecords int
	Named      bool // a program keeps its member name when it starts again
}

func chooseReaderSettings(d dice, name string) readerSettings {
	s := readerSettings{
		CallTime:    pick(d, time.Millisecond, 30*time.Millisecond, 400*time.Millisecond),
		Retries:     name == pushName || d.percent(75),
		MaxAttempts: pick(d, 1, 2),
	}

	s.Letters = s.Retries && d.percent(70)
	if name == pushName {
		s.Concurrency = pick(d, 1, 4, 16, 16)
		return s
	}

	s.Programs, s.MaxRecords, s.Named = pick(d, 1, 1, 2), pick(d, 0, 0, 5), d.percent(50)
	if name == poolName {
		s.Concurrency = pick(d, 2, 4, 16)
	} else {
		s.Workers = pick(d, 1, 1, 2)
	}
	return s
}
