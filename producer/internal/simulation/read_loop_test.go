package simulation

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/batch"
)

// pageRecords limits the pages of a read loop. With such small pages, a few dozen records are a backlog, which the
// client fetches as stored batches and one page ahead.
const pageRecords = 4

// A readLoop is a program that ranges over Client.Read or Client.Scan, from the start of one partition.
type readLoop struct {
	readLoopSettings
	w          *world
	link       *link
	endAtStart int // The partition ended at this offset when the loop started.

	// world.mu guards these fields.
	seen       map[int]*record // The keys are offsets.
	next       int             // This is the offset after the last record seen.
	batchPages int             // This many responses have had stored batches instead of JSON.
	ended      bool
	err        error
}

type readLoopSettings struct {
	Partition int
	Scan      bool
	Wait      time.Duration // Unless it is 0, the loop follows the partition until the run ends.
	Pause     time.Duration // The loop takes this long for each record, so the page that was fetched ahead gets stale.
}

func (l *readLoop) String() string { return fmt.Sprintf("the read loop %+v", l.readLoopSettings) }

// startReadLoop starts a loop that runs beside the following steps, and often a fault for it.
func (w *world) startReadLoop(rng random) {
	w.addReadLoop(readLoopSettings{
		Partition: rng.IntN(w.Partitions), Scan: rng.percent(50),
		Wait: pick(rng, 0, time.Minute), Pause: pick(rng, 0, 50*time.Millisecond, 500*time.Millisecond),
	})
	if rng.percent(50) {
		w.injectRandomFault(rng, atReadLoops, w.Lease, pick(rng, lateRequests, lateResponses, lostResponses))
	}
}

// readBacklog reads a partition without faults, and expects the client to switch to stored batches. Without this
// check, a change to the client's rule for switching could leave that path untested.
func (w *world) readBacklog(rng random) {
	l := w.addReadLoop(readLoopSettings{Partition: rng.IntN(w.Partitions), Scan: rng.percent(50)})
	w.settle()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(l.seen) > 5*pageRecords && l.batchPages == 0 {
		w.failf("%v has fetched a backlog of %d records only as JSON", l, len(l.seen))
	}
}

func (w *world) addReadLoop(s readLoopSettings) *readLoop {
	w.readLog()
	l := &readLoop{
		readLoopSettings: s, w: w, link: &link{w: w, place: atReadLoops},
		endAtStart: len(w.log[s.Partition]), seen: map[int]*record{},
	}

	w.stepf("%v starts", l)
	client, err := producer.NewClient(serverURL, producer.WithTransport(l), producer.WithRequestTimeout(w.RequestTimeout))
	w.must(err)
	w.readLoops = append(w.readLoops, l)

	w.background.Go(func() {
		err := l.run(client)
		w.locked(func() { l.ended, l.err = true, err })
	})
	return l
}

// RoundTrip limits a read to pageRecords. The loop cannot set Read.Limit for that, because the client would then use
// only JSON.
func (l *readLoop) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	query := r.URL.Query()
	query.Set("limit", strconv.Itoa(pageRecords))
	r.URL.RawQuery = query.Encode()
	response, err := l.link.RoundTrip(r)
	if err == nil && response.Header.Get("Content-Type") == batch.ContentType {
		l.w.locked(func() { l.batchPages++ })
	}
	return response, err
}

func (l *readLoop) run(client *producer.Client) error {
	w, read := l.w, client.Read
	if l.Scan {
		read = client.Scan
	}

	for stored, err := range read(w.ctx, inputTopic, l.Partition, producer.Read{Wait: l.Wait}) {
		if err != nil {
			return err
		}
		if err := sleep(w.ctx, l.Pause); err != nil { // Fetching the next page meanwhile must not overwrite this record.
			return err
		}

		rec, offset := w.recordOf(stored.Value), int(stored.Offset)
		w.locked(func() {
			if offset < l.next {
				w.failf("%v got offset %d after offset %d, want ascending offsets", l, offset, l.next-1)
			}
			l.seen[offset], l.next = rec, offset+1
		})
	}

	return nil
}

// awaitReadLoops waits until each loop has ended, or is a follower that has seen its whole partition.
func (w *world) awaitReadLoops() {
	w.await(recoveryTime+time.Duration(len(w.records))*recordTime, "without faults", func() string {
		w.readLog()
		w.mu.Lock()
		defer w.mu.Unlock()

		for _, l := range w.readLoops {
			log := w.log[l.Partition]
			switch err := l.compare(log, len(log)); {
			case l.ended:
			case l.Wait == 0:
				return fmt.Sprintf("%v has not ended", l)
			case err != nil:
				return err.Error()
			}
		}

		return ""
	})
}

// compare returns an error unless the loop has seen the records of log, at least up to the offset end. A loop may skip
// erased records anywhere, but trimmed ones only before its first record. The caller holds world.mu.
func (l *readLoop) compare(log []*record, end int) error {
	if end = max(end, l.next); end > len(log) {
		return fmt.Errorf("%v has not noticed that the partition now ends at offset %d", l, len(log))
	}

	started := false
	for offset, want := range log[:end] {
		switch got := l.seen[offset]; {
		case got == want:
			started = true
		case got != nil:
			return fmt.Errorf("%v got %v at offset %d, want %v", l, got, offset, want)
		case !want.erased && (started || !want.removed):
			return fmt.Errorf("%v skipped %v at offset %d", l, want, offset)
		}
	}

	return nil
}

// check expects a loop to have seen either the log from before a rollback or the one from after it, but no mixture. It
// may only have failed because of a trim or a rollback that affects its position. The caller holds world.mu.
func (l *readLoop) check() {
	w, log, end := l.w, l.w.log[l.Partition], l.endAtStart
	if l.err != nil {
		end = 0
	}

	err := l.compare(log, end)
	if err != nil && l.ended && w.logBeforeRollback != nil {
		err = l.compare(w.logBeforeRollback[l.Partition], end)
	}

	switch {
	case err != nil:
		w.failf("%v", err)
	case !l.ended, l.err == nil && l.Wait == 0:
	case errors.Is(l.err, producer.CodePositionLost) && l.next > 0 && l.seen[l.next-1].undone:
	case errors.Is(l.err, producer.CodeRecordsTrimmed) && l.next < len(log) && log[l.next].removed:
	default:
		w.failf("%v has ended at offset %d without cause: %v", l, l.next, l.err)
	}
}
