package producer

import "time"

// This file makes a partition's batches larger during an import. Only five batches may be in flight, so their size
// decides how many records share a sync on the server.
//
// A backlog alone does not justify that, because one also builds up on a slow link, under a quota and in an outage.
// There, a larger batch could time out or be refused. So the server must first have proved to be fast.

const (
	// A new batch may take grownBatchBytes while backlogBatches are queued. Still larger batches would slow down
	// readers, because the server copies and verifies a whole batch to return a few of its records.
	backlogBatches  = 5
	grownBatchBytes = 512 << 10

	// The server counts as fast for fastServerMemory after it has acknowledged fastSampleBytes of the partition within
	// fastSampleTime.
	fastSampleBytes  = 4 << 20
	fastSampleTime   = 250 * time.Millisecond
	fastServerMemory = time.Second
)

// A batchGrowth decides whether the new batches of one partition may be larger than usual. partitionSender.mu guards it.
type batchGrowth struct {
	isWanted bool // the program has not chosen a size, and the server is known not to be a gateway
	// wasTooLarge is set once a batch has been refused for its size. A proxy does not name its limit, so every grown
	// batch would have to be uploaded, refused and split.
	wasTooLarge bool

	sampleStart time.Time
	sampleBytes int // acknowledged since sampleStart
	fastUntil   time.Time
}

// applies reports whether a batch that begins now, behind this many queued ones, may take grownBatchBytes.
func (g *batchGrowth) applies(queuedBatches int) bool {
	return g.isWanted && !g.wasTooLarge && queuedBatches >= backlogBatches && time.Now().Before(g.fastUntil)
}

// noteAttempt takes the result of an attempt to append a batch of the given size.
func (g *batchGrowth) noteAttempt(bytes int, began, ended time.Time, err *Error) {
	if err != nil {
		g.wasTooLarge = g.wasTooLarge || classify(err) == batchTooLarge
		return
	}

	if ended.Sub(g.sampleStart) > fastSampleTime {
		g.sampleStart, g.sampleBytes = began, 0
	}
	g.sampleBytes += bytes

	if g.sampleBytes >= fastSampleBytes && ended.Sub(g.sampleStart) <= fastSampleTime {
		g.fastUntil = ended.Add(fastServerMemory)
	}
}
