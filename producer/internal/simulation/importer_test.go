package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
	"github.com/oncelog/oncelog/store/batch"
)

const importTopic = "imported"

var errImportKilled = errors.New("the run was killed")

// importer is a program that uses producer.WithResume. It runs again and again on a growing input, each time with
// other settings, and most of its runs are killed. It has a topic of its own, because it sends records more than once.
//
// Some runs get a changed input, more partitions, or a lower size limit, which splits their batches. Whenever Close
// returns nil, the topic must hold exactly that run's input. The exception is a shortened input that leaves out whole
// partitions: the producer cannot always tell their records from those of a mistaken run, and then only warns.
type importer struct {
	w       *world
	rng     random
	input   []producer.Record
	stop    context.CancelFunc
	stopped chan struct{}

	partitions int  // of the topic
	confirmed  int  // how many records of the input the last successful run had
	rolledBack bool // the importer has taken the server's rollback into account
	// storedChanges says that a rollback happened during a run with a changed input. That run may have found nothing to
	// compare with, and stored its records, so later runs may rightly report a difference.
	storedChanges bool
}

// importRun is how one run of the importer sends its input.
type importRun struct {
	BatchBytes   int
	WaitPercent  int // of the records, after which the program waits for the acknowledgement
	FlushPercent int
	Pause        time.Duration // between records
	KilledAfter  time.Duration
}

func (w *world) startImporter(rng random) {
	ctx, stop := context.WithCancel(w.ctx)
	m := &importer{w: w, rng: rng, stop: stop, stopped: make(chan struct{}), partitions: w.Partitions}
	w.importer = m

	w.background.Go(func() {
		defer close(m.stopped)
		for runs := 0; runs < 10 && sleep(ctx, rng.upTo(10*time.Second)) == nil; runs++ {
			m.growInput()
			if rng.percent(50) {
				w.injectRandomFault(rng, atImporter, w.Lease,
					pick(rng, lateRequests, lateResponses, lostRequests, lostResponses))
			}
			settings := m.chooseRun(rng.upTo(pick(rng, 4*w.Latency, 20*w.Latency, 10*time.Second)))
			if err := m.runAndCheck(settings, rng.percent(25)); err != nil && !faultsExplain(err) {
				w.failf("importer: a run has failed: %v", err)
			}
		}
	})
}

// faultsExplain reports whether the injected faults can make a run fail with err. For example, the claim of a killed
// run can arrive late, and fence the next one.
func faultsExplain(err error) bool {
	e, ok := errors.AsType[*producer.Error](err)
	return !ok || e.Retryable || slices.Contains([]producer.Code{
		producer.CodeBlocked, producer.CodeDeliveryTimeout, producer.CodeProducerFenced,
	}, e.Code)
}

// runAndCheck makes one run, and checks the topic if it succeeds. It returns the run's error, unless a changed input
// or a rollback explains that.
func (m *importer) runAndCheck(settings importRun, changeInput bool) error {
	m.noticeRollback()
	if err := m.changeTopic(); err != nil {
		return err
	}
	input, changed := m.input, changeInput && m.confirmed > 0
	if changed {
		input = m.changedInput()
	}

	var stored [][]string
	var log logtest.Log
	err := m.run(input, settings, &log)
	if err == nil {
		stored, err = m.readTopic()
	}

	reportsChange := errors.Is(err, producer.CodeSequenceReused) || errors.Is(err, producer.CodeSequenceOverlap)
	switch {
	case m.noticeRollback():
		m.storedChanges = changed
		return nil
	case reportsChange && (changed || m.storedChanges):
		return nil
	case err != nil:
		return err
	}

	m.confirmed = len(input)
	ignoreUnreached := len(input) < len(m.input) && log.Contains("partitions that it has not reached")
	if !m.holdsExactly(stored, input, ignoreUnreached) {
		m.w.failf("importer: Close returned nil for %d records, but the partitions hold %s, want exactly the input",
			len(input), stored)
	}
	return nil
}

// noticeRollback reports whether the server has been rolled back since the last call.
func (m *importer) noticeRollback() bool {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	if m.rolledBack || m.w.logBeforeRollback == nil {
		return false
	}
	m.rolledBack, m.confirmed = true, 0
	return true
}

// changeTopic chooses the topic's size limit, and sometimes adds a partition. It fails while the server is down.
func (m *importer) changeTopic() error {
	if m.rng.percent(15) {
		m.partitions++
	}
	change := openapi.PutTopicRequest{Partitions: &m.partitions}
	change.MaxBatchBytes = new(pick[int64](m.rng, 4<<10, 1<<20))
	m.w.stepf("importer: the topic gets %d partitions and a limit of %d bytes", m.partitions, *change.MaxBatchBytes)
	_, err := m.w.operator.UpdateTopic(m.w.ctx, importTopic, change, nil)
	return err
}

// changedInput returns a copy of the input with a change among the records that are known to be stored. Swapping two
// records of different partitions changes nothing for the producer, so that run may succeed.
func (m *importer) changedInput() []producer.Record {
	input, i, j := slices.Clone(m.input), m.rng.IntN(m.confirmed), m.rng.IntN(m.confirmed)
	change := pick(m.rng, "edited", "swapped", "removed", "cut off")
	m.w.stepf("importer: for one run, record %d is %s", i, change)

	switch change {
	case "edited":
		input[i].Value = []byte("edited")
	case "swapped":
		input[i], input[j] = input[j], input[i]
	case "removed":
		input = slices.Delete(input, i, i+1)
	case "cut off":
		input = input[:i]
	}
	return input
}

func (m *importer) growInput() {
	rng := m.rng
	for range pick(rng, 0, 3, 20) {
		r := producer.Record{Topic: importTopic, Value: fmt.Appendf(nil, "%-*d", pick(rng, 10, 10, 3000), len(m.input))}
		if rng.percent(80) {
			r.Key = fmt.Append(nil, rng.IntN(20))
		}
		m.input = append(m.input, r)
	}
}

func (m *importer) chooseRun(killedAfter time.Duration) importRun {
	rng := m.rng
	return importRun{
		BatchBytes: pick(rng, 1, 4<<10, 256<<10), WaitPercent: pick(rng, 0, 0, 10, 100), FlushPercent: pick(rng, 0, 0, 10),
		Pause: pick(rng, 0, 0, time.Millisecond), KilledAfter: killedAfter,
	}
}

// run sends the whole input, and returns the error of Close. It returns errImportKilled if the run was killed.
func (m *importer) run(input []producer.Record, settings importRun, log *logtest.Log) error {
	w, rng := m.w, m.rng.fork()
	w.stepf("importer: a run with %d records and %+v", len(input), settings)
	network := &link{w: w, place: atImporter}
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	defer time.AfterFunc(settings.KilledAfter, func() {
		network.cut.Store(true)
		cancel()
	}).Stop()

	p, err := producer.New(serverURL, producer.WithName("importer"), producer.WithResume(),
		producer.WithTransport(network.producerTransport()), producer.WithRequestTimeout(w.RequestTimeout),
		producer.WithMaxBlock(5*time.Second), producer.WithLogger(slog.New(slog.NewTextHandler(log, nil))),
		producer.WithBatchBytes(settings.BatchBytes), producer.WithMaxInFlight(w.InFlight),
		producer.WithDeliveryTimeout(w.DeliveryTimeout))
	if err != nil {
		return err
	}

	var outcomes sync.WaitGroup
	for _, r := range input {
		if rng.percent(settings.WaitPercent) {
			_, _ = p.Send(ctx, r).Wait(ctx) // Close returns any error, as it does for Flush.
		} else {
			outcomes.Add(1)
			p.SendFunc(ctx, r, func(producer.Ack, error) { outcomes.Done() })
		}
		if rng.percent(settings.FlushPercent) {
			_ = p.Flush(ctx)
		}
		if sleep(ctx, settings.Pause) != nil || ctx.Err() != nil {
			break
		}
	}

	err = p.Close(ctx)
	outcomes.Wait()
	w.stepf("importer: the run ends: %v", err)
	if ctx.Err() != nil {
		return errImportKilled
	}
	return err
}

// finish makes the last runs, which meet no faults and so must succeed, unless their input is changed.
func (m *importer) finish() {
	w := m.w
	m.stop()
	<-m.stopped
	w.faults.end()
	time.Sleep(time.Second) // The delayed claim of a killed run still has to cross the link, and would fence the last run.
	for _, changeInput := range []bool{false, true, false} {
		m.growInput()
		if err := m.runAndCheck(m.chooseRun(never), changeInput); err != nil {
			w.failf("importer: a run without faults has failed: %v", err)
		}
	}
}

// readTopic returns the values in each partition, without their padding.
func (m *importer) readTopic() ([][]string, error) {
	stored := make([][]string, m.partitions)
	for partition := range stored {
		for r, err := range m.w.operator.Read(m.w.ctx, importTopic, partition, producer.Read{}) {
			if err != nil {
				return nil, err
			}
			stored[partition] = append(stored[partition], string(bytes.TrimSpace(r.Value)))
		}
	}
	return stored, nil
}

// holdsExactly reports whether the partitions hold each record of the input once, in order. The keys may be hashed over
// any number of partitions that the topic has had, because the first run to store a key decides that.
//
// With ignoreUnreached, it does not check the partitions for which the input has no records.
func (m *importer) holdsExactly(stored [][]string, input []producer.Record, ignoreUnreached bool) bool {
	matches := func(got, want []string) bool {
		return slices.Equal(got, want) || ignoreUnreached && len(want) == 0
	}

	for keyPartitions := m.w.Partitions; keyPartitions <= m.partitions; keyPartitions++ {
		want := make([][]string, m.partitions)
		for _, r := range input {
			partition := 0
			if r.Key != nil {
				partition = batch.KeyPartition(r.Key, keyPartitions)
			}
			want[partition] = append(want[partition], string(bytes.TrimSpace(r.Value)))
		}
		if slices.EqualFunc(stored, want, matches) {
			return true
		}
	}

	return false
}
