package webhook

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook/internal/diagnosis"
	"github.com/oncelog/oncelog/server/webhook/internal/pages"
	"github.com/oncelog/oncelog/server/webhook/push"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
	"github.com/oncelog/oncelog/store/window"
)

const (
	maxKeysInFinding = 3
	// maxKeyBytesInFinding is the length to which record keys are truncated in a status-page alert. Package push
	// uses the same limit for the keys of failing records.
	maxKeyBytesInFinding = 200
	// A push target's throughput is measured over the delivery attempts within the last throughputWindow. The
	// rate is trusted once the attempts span at least minThroughputSpan, or fill the attempt history.
	throughputWindow  = 20 * time.Second
	minThroughputSpan = 3 * time.Second
)

// ExplainPush diagnoses why a push subscription does not deliver faster. The result is a partial status-page
// alert, with at most Cause, Key, Advice and Sentence set. It is the zero value if this server is not
// delivering the subscription's records.
func (s *Service) ExplainPush(ctx context.Context, topic, consumer string) openapi.Finding {
	t, setting, err := s.findPush(ctx, topic, consumer)
	if err != nil {
		return openapi.Finding{}
	}
	w := s.getWorker(consumerID{t.ID, consumer})
	if w == nil {
		return openapi.Finding{}
	}

	c := w.Condition()
	if len(c.Partitions) == 0 && time.Since(c.LastAccepted) > throughputWindow {
		return openapi.Finding{}
	}

	oldest, _ := w.longestFailingRecord()
	verdict := s.collectDiagnosisInput(ctx, w, setting, &c, oldest).Diagnose()
	return openapi.Finding{Cause: verdict.Cause, Key: verdict.Key, Sentence: verdict.Reason, Advice: verdict.Advice}
}

// collectDiagnosisInput gathers the settings and runtime state from which package diagnosis determines why a
// push subscription is slow or blocked. oldest is the record that has been failing the longest, or nil.
func (s *Service) collectDiagnosisInput(
	ctx context.Context, w *pushWorker, setting *pushSetting, c *push.Condition, oldest *push.Failure,
) *diagnosis.Push {
	set := &setting.public.Settings
	numbers := slices.Sorted(maps.Keys(c.Partitions))
	keys := func(in []int, of func(push.PartitionCondition) []window.Key) func() []diagnosis.Key {
		return func() []diagnosis.Key { return s.keysWithLargestBacklog(ctx, w, c, in, of) }
	}
	all := func(p push.PartitionCondition) []window.Key { return p.Busiest }

	p := &diagnosis.Push{
		Topic:          w.name.Topic,
		Consumer:       w.name.Consumer,
		Concurrency:    *set.Concurrency,
		Limit:          c.Limit,
		Rate:           set.Rate,
		LastAccepted:   c.LastAccepted,
		LastFailure:    attemptToDiagnosisFailure(&c.LastFailure),
		LastOverload:   attemptToDiagnosisFailure(&c.LastOverload),
		Overloaded:     c.Overloaded,
		AtRateLimit:    c.AtRate,
		Starved:        c.Starved,
		FailedSince:    c.FailedSince,
		GaveUpOnClosed: c.GaveUpOnClosed,
		Busiest:        keys(numbers, all),
		BusiestFailing: keys(numbers, func(p push.PartitionCondition) []window.Key { return p.BusiestFailing }),
	}
	if set.DeadLetterTopic != "" {
		p.MaxAttempts = *set.MaxAttempts
	}

	measured := measureThroughput(w.attempts.newestFirst(), time.Now())
	p.AcceptedPerSecond = measured.acceptedPerSecond
	p.MeanLatency = measured.meanLatency
	if !measured.rateKnown {
		p.AcceptedPerSecond = c.Accepted
	}

	for _, n := range numbers {
		part := c.Partitions[n]
		p.Failing += part.Failing
		p.CircuitBreakerOpen = p.CircuitBreakerOpen || part.BreakerOpen
		if part.Full && p.Full == nil {
			p.Full = &diagnosis.Window{Partition: n, Records: part.Open, Busiest: keys([]int{n}, all)}
		}
	}

	if f := oldest; f != nil {
		// At least one record is failing, even if the per-partition counts are empty because the worker holds
		// no partition lease at the moment.
		p.Failing = max(p.Failing, 1)
		p.Record = &diagnosis.Record{
			Partition:             f.Last.Partition,
			Offset:                f.Offset,
			Key:                   recordKeyIfStillStored(ctx, s.pages.Lookup(p.Topic), f),
			Times:                 f.Times,
			Since:                 f.Since,
			Last:                  attemptToDiagnosisFailure(&f.Last),
			WillDeadLetter:        f.WillGiveUp(),
			DeadLetterWriteFailed: f.LetterRefused(),
			HasEarlierUndelivered: f.BehindOpen(),
		}
		p.EndlessWait = s.findEndlessWait(ctx, w, c, f)
	}
	return p
}

// findEndlessWait returns the wait of added partitions for a failing record, if only the target or an operator can end
// it: the record's failures count only once another record is accepted, and the push has none left to try.
func (s *Service) findEndlessWait(
	ctx context.Context, w *pushWorker, c *push.Condition, f *push.Failure,
) *diagnosis.GrowthWait {
	if !f.NeedsAcceptedRecord() {
		return nil
	}
	for _, p := range c.Partitions {
		if p.HasUntried || p.Full {
			return nil
		}
	}

	partition := f.Last.Partition
	consumer, err := s.engine.Consumer(store.Peek(ctx), w.name.Topic, w.name.Consumer)
	if err != nil || partition >= len(consumer.Partitions) {
		return nil
	}

	awaited := consumer.AwaitedOffsets()[partition]
	if f.Offset >= awaited {
		return nil
	}

	at := &consumer.Partitions[partition]
	undelivered := offsets.Of(offsets.Range{First: at.NextOffset, Last: awaited - 1}).Without(at.Done)
	return &diagnosis.GrowthWait{Offset: awaited, Undelivered: int(undelivered.Count())}
}

func attemptToDiagnosisFailure(a *push.Attempt) diagnosis.Failure {
	return diagnosis.Failure{
		At: a.At.Add(a.Duration), Status: a.Status, Result: a.Result(), Counts: a.Counts(), WasClosed: a.WasClosed(),
	}
}

// keysWithLargestBacklog returns up to maxKeysInFinding record keys that have the most undelivered records in the
// given partitions. It omits a key whose record has been deleted or cannot be read.
func (s *Service) keysWithLargestBacklog(
	ctx context.Context,
	w *pushWorker,
	c *push.Condition,
	partitions []int,
	selectKeys func(push.PartitionCondition) []window.Key,
) (keys []diagnosis.Key) {
	type keyBacklog struct {
		window.Key
		partition int
	}

	var all []keyBacklog
	for _, n := range partitions {
		for _, k := range selectKeys(c.Partitions[n]) {
			all = append(all, keyBacklog{k, n})
		}
	}

	slices.SortStableFunc(all, func(a, b keyBacklog) int { return cmp.Compare(b.Records, a.Records) })
	for _, k := range all[:min(len(all), maxKeysInFinding)] {
		if text := s.readRecordKeyPrefix(ctx, w, k.partition, k.First); text != "" {
			keys = append(keys, diagnosis.Key{Text: text, Records: k.Records})
		}
	}
	return keys
}

// readRecordKeyPrefix returns a record's key, truncated for display. It returns "" if the record has been
// deleted or cannot be read.
func (s *Service) readRecordKeyPrefix(ctx context.Context, w *pushWorker, partition int, offset int64) string {
	if f, failing := w.FailureOf(partition, offset); failing && f.Key != "" {
		return recordKeyIfStillStored(ctx, s.pages.Lookup(w.name.Topic), &f)
	}

	p := store.Partition{Topic: w.name.Topic, Number: partition}
	page, release, err := s.pages.Read(ctx, w.name.Topic, p, offset)
	if err != nil {
		return ""
	}
	defer release()

	r, err := pages.Find(&page, offset)
	if err != nil || r == nil {
		return ""
	}
	return strings.ToValidUTF8(string(r.Key[:min(len(r.Key), maxKeyBytesInFinding)]), "\uFFFD")
}

// targetThroughput is the measured request rate and latency of a push subscription's target URL.
type targetThroughput struct {
	rateKnown         bool // whether there were enough attempts to compute acceptedPerSecond
	acceptedPerSecond float64
	meanLatency       time.Duration
}

// measureThroughput computes a target's rate of accepted requests and its mean latency from recent delivery
// attempts, ordered newest first. The rate is measured from the earliest recent failure onwards. Including the
// idle time before a burst would make the target look slower than it is, and the recommended --rate would be
// too low.
func measureThroughput(attempts []openapi.PushAttempt, now time.Time) (p targetThroughput) {
	var accepted int
	var took, span time.Duration
	for i := range attempts {
		a := &attempts[i]
		at, _ := time.Parse(time.RFC3339, a.At)
		if now.Sub(at) > throughputWindow+time.Duration(a.DurationMs)*time.Millisecond {
			break
		}
		span = max(span, now.Sub(at), time.Millisecond)

		delivered := a.Status != nil && *a.Status/100 == 2
		if delivered {
			accepted++
			took += time.Duration(a.DurationMs) * time.Millisecond
			p.meanLatency = took / time.Duration(accepted)
		}

		failedLongEnoughAgo := !delivered && span >= minThroughputSpan
		historyExhausted := !p.rateKnown && i == maxAttemptsKept-1
		if failedLongEnoughAgo || historyExhausted {
			p.rateKnown = true
			p.acceptedPerSecond = float64(accepted) / span.Seconds()
		}
	}
	return p
}
