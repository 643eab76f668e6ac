package producer

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/sequence"
)

// C30 and C31: sequences do not wrap around. The last ones stay unused, and the next epoch begins.
func TestC30C31SequencesExhausted(t *testing.T) {
	tr := newTrackerTest(t)
	tr.admit()
	tr.tracker.nextSeq = maxBaseSeq
	a := tr.admit(3)[0]
	if a.seq.BaseSeq != maxBaseSeq || a.lastSeq() > sequence.Max || tr.tracker.canSendNewBatch() {
		t.Fatalf("sent the sequences %d to %d, want a last batch of the epoch at %d",
			a.seq.BaseSeq, a.lastSeq(), maxBaseSeq)
	}

	tr.respond(a, "")
	b := tr.admit(1)[0]
	if (b.seq != Sequence{PID: 7, Epoch: 2, BaseSeq: 0}) {
		t.Errorf("the next batch has %+v, want ID 7, epoch 2 and sequence 0", b.seq)
	}
	if last := tr.resets[len(tr.resets)-1]; last.Reason != ResetExhausted {
		t.Errorf("the last reset is %+v, want one for exhausted sequences", last)
	}
}

// A collision in the middle must not renumber an earlier batch that is undecided.
func TestCollisionWaitsForEarlierBatches(t *testing.T) {
	for _, code := range []Code{CodeSequenceReused, CodeSequenceOverlap} {
		tr := newTrackerTest(t)
		batches := tr.admit(1, 1, 1)
		tr.loseResponse(batches[0])
		tr.respond(batches[1], code)
		tr.respond(batches[2], CodeOutOfOrderSequence)
		tr.wantOutcome(batches[1], string(code)+" not-applied")
		tr.now = tr.now.Add(time.Second)
		if p := tr.plan(); p.resend != batches[0] || p.needID {
			t.Fatalf("%s: planned %+v, want the first batch to be sent again", code, p)
		}
		if batches[0].seq != (Sequence{PID: 7, Epoch: 1, BaseSeq: 0}) {
			t.Fatalf("%s: the undecided batch was renumbered to %+v", code, batches[0].seq)
		}

		tr.respond(batches[0], "")
		if p := tr.plan(); !p.needID {
			t.Fatalf("%s: planned %+v, want another id", code, p)
		}

		tr.ids.set(openapi.ProducerID{PID: 8})
		if p := tr.plan(); p.resend != batches[2] || (batches[2].seq != Sequence{PID: 8}) {
			t.Errorf("%s: planned %+v at %+v, want the third batch at sequence 0 of ID 8", code, p, batches[2].seq)
		}
	}
}

// If the retry of a batch with a lost response overlaps stored sequences, the producer's state on the server shows
// whether they are those of this batch.
func TestOverlapAfterALostResponse(t *testing.T) {
	for name, tt := range map[string]struct {
		found openapi.PartitionProducer
		want  string
	}{
		"stored": {
			openapi.PartitionProducer{
				Epoch: 1, FirstSeq: 0, LastSeq: 1, Recent: []openapi.RememberedBatch{{BaseSeq: 0, LastSeq: 1, BaseOffset: 9}},
			}, "stored",
		},
		"stored long ago": {openapi.PartitionProducer{Epoch: 1, FirstSeq: 5, LastSeq: 9}, "stored"},
		"another's": {
			openapi.PartitionProducer{
				Epoch: 1, FirstSeq: 0, LastSeq: 1, Recent: []openapi.RememberedBatch{{BaseSeq: 0}, {BaseSeq: 1, LastSeq: 1}},
			}, "sequence-overlap unknown",
		},
		"a higher epoch": {openapi.PartitionProducer{Epoch: 2}, "producer-fenced unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			tr := newTrackerTest(t)
			b := tr.admit(2)[0]
			tr.loseResponse(b)
			tr.now = tr.now.Add(time.Second)
			tr.plan()
			tr.respond(b, CodeSequenceOverlap)
			tr.wantOutcome(b, "")
			if p := tr.plan(); p.probe != b {
				t.Fatalf("planned %+v, want a probe", p)
			}

			tr.tracker.onProbeResponse(b, tt.found, nil, tr.now)
			tr.plan()
			tr.wantOutcome(b, tt.want)
		})
	}
}

// A probe that fails temporarily is repeated later. If probes are forbidden, the batch is sent again instead.
func TestFailedProbeIsRepeatedOrReplacedByARetry(t *testing.T) {
	tr := newTrackerTest(t)
	b := tr.admit(1)[0]
	tr.loseResponse(b)
	tr.now = tr.now.Add(2 * time.Minute)
	if p := tr.plan(); p.probe != b {
		t.Fatalf("planned %+v, want a probe", p)
	}

	tr.wantOutcome(b, "delivery-timeout unknown")
	tr.tracker.onProbeResponse(b, openapi.PartitionProducer{}, &Error{Code: CodeUnreachable, Retryable: true}, tr.now)
	if p := tr.plan(); p.probe != nil || p.resend != nil || tr.tracker.timeUntilNextDeadline(tr.now) > 2*time.Second {
		t.Errorf("planned %+v, want a pause", p)
	}

	tr.now = tr.now.Add(2 * time.Second)
	if p := tr.plan(); p.probe != b {
		t.Fatalf("planned %+v, want a probe", p)
	}

	tr.tracker.onProbeResponse(b, openapi.PartitionProducer{},
		&Error{Code: CodeForbidden, Status: 403, FromServer: true, Outcome: openapi.NotApplied}, tr.now)
	if p := tr.plan(); p.resend != b {
		t.Errorf("planned %+v, want to send again", p)
	}

	tr.respond(b, "")
	tr.plan()
	if !tr.tracker.canSendNewBatch() || tr.tracker.nextSeq != 1 {
		t.Errorf("canSendNewBatch = %t at sequence %d, want true at 1", tr.tracker.canSendNewBatch(), tr.tracker.nextSeq)
	}
}

// A gap is evidence only if the batch was the lowest when it was sent.
func TestGapIsJudgedByWhatWasKnownWhenSent(t *testing.T) {
	tr := newTrackerTest(t)
	batches := tr.admit(1, 1)
	tr.respond(batches[0], "")
	tr.plan() // bs[1] is the lowest now, but was not
	tr.respond(batches[1], CodeOutOfOrderSequence)
	if p := tr.plan(); p.resend != batches[1] || batches[1].seq.Epoch != 1 {
		t.Fatalf("planned %+v in epoch %d, want a retry in epoch 1", p, batches[1].seq.Epoch)
	}
	tr.respond(batches[1], CodeOutOfOrderSequence)
	if p := tr.plan(); p.resend != batches[1] || (batches[1].seq != Sequence{PID: 7, Epoch: 2}) {
		t.Errorf("planned %+v at %+v, want the next epoch", p, batches[1].seq)
	}
}

// The pause between resets grows while they do not help.
func TestResetsBackOff(t *testing.T) {
	tr := newTrackerTest(t)
	b := tr.admit(1)[0]
	start := tr.now
	for range 10 {
		tr.respond(b, CodeProducerExpired)
		for p := tr.plan(); p.resend == nil; p = tr.plan() {
			tr.now = tr.now.Add(tr.tracker.timeUntilNextDeadline(tr.now))
		}
	}
	if d := tr.now.Sub(start); d < 3*time.Second {
		t.Errorf("ten resets took %v, want at least 3s", d)
	}
}

// The parts of a split batch keep their sequences, and so do the later batches in flight.
func TestSplitInTheMiddle(t *testing.T) {
	tr := newTrackerTest(t)
	batches := tr.admit(1, 4, 2)
	tr.respond(batches[0], "")
	tr.respond(batches[1], CodeTooLarge)
	tr.respond(batches[2], CodeOutOfOrderSequence)

	var sent []int64
	for range 3 {
		p := tr.plan()
		sent = append(sent, p.resend.seq.BaseSeq)
		tr.respond(p.resend, "")
	}

	if tr.plan(); !slices.Equal(sent, []int64{1, 3, 5}) || len(tr.tracker.batches) != 0 || tr.tracker.nextSeq != 7 {
		t.Errorf("sent %v, with %d batches left and next sequence %d, want [1 3 5], 0 and 7",
			sent, len(tr.tracker.batches), tr.tracker.nextSeq)
	}

	// After a lost response the batch may be stored, so the tracker probes before it splits the batch.
	tr = newTrackerTest(t)
	b := tr.admit(4)[0]
	tr.loseResponse(b)
	tr.now = tr.now.Add(time.Second)
	tr.plan()
	tr.respond(b, CodeTooLarge)
	if p := tr.plan(); p.probe != b {
		t.Fatalf("planned %+v, want a probe", p)
	}

	tr.tracker.onProbeResponse(b, openapi.PartitionProducer{},
		&Error{Code: CodeUnknownProducerID, FromServer: true, Status: 404}, tr.now)
	first := tr.plan().resend
	if first == nil || first.Count != 2 {
		t.Fatalf("planned %+v, want the first half", first)
	}

	// The first request was still on its way, and has stored all of it.
	second := tr.tracker.batches[1]
	tr.respond(first, CodeSequenceOverlap)
	if p := tr.plan(); p.probe != first {
		t.Fatalf("planned %+v, want a probe", p)
	}

	tr.tracker.onProbeResponse(first, openapi.PartitionProducer{
		Epoch: 1, LastSeq: 3, Recent: []openapi.RememberedBatch{{LastSeq: 3}},
	}, nil, tr.now)
	tr.wantOutcome(first, "sequence-overlap unknown")
	tr.wantOutcome(second, "undecided unknown")
}

// An expired state of a higher epoch belongs to another instance of the producer.
func TestExpiredUnderAHigherEpochIsFatal(t *testing.T) {
	tr := newTrackerTest(t)
	b := tr.admit(1)[0]
	tr.respond(b, CodeProducerExpired, func(e *Error) { e.Problem = &openapi.Problem{LastEpoch: new(int64(9))} })
	tr.wantOutcome(b, "producer-expired not-applied")
	if tr.stopped == nil {
		t.Error("the producer goes on, want a fatal error")
	}
}

// Batches that were given up on are never sent again under new sequences: the old ones
// may yet arrive.
func TestGivenUpBatchesAreNotRenumbered(t *testing.T) {
	tr := newTrackerTest(t)
	batches := tr.admit(1, 1)
	tr.loseResponse(batches[0])
	tr.loseResponse(batches[1])
	tr.now = tr.now.Add(time.Hour)
	if p := tr.plan(); p.probe != batches[0] {
		t.Fatalf("planned %+v, want a probe", p)
	}

	tr.tracker.onProbeResponse(batches[0], openapi.PartitionProducer{},
		&Error{Code: CodeUnknownProducerID, FromServer: true, Status: 404}, tr.now)
	if p := tr.plan(); p.resend != nil || p.probe != nil || len(tr.tracker.batches) != 0 {
		t.Errorf("planned %+v, %d in flight; want none", p, len(tr.tracker.batches))
	}

	tr.wantOutcome(batches[1], "delivery-timeout unknown")
	if b := tr.admit(1)[0]; (b.seq != Sequence{PID: 7, Epoch: 2}) {
		t.Errorf("the next batch has %+v, want ID 7, epoch 2 and sequence 0", b.seq)
	}
}

// A fatal error does not tell what an earlier request has done. The exception is fencing by a newer epoch, whose
// response says what became of the batch.
func TestFatalAfterALostResponse(t *testing.T) {
	outcome := func(o openapi.Outcome) func(*Error) {
		return func(e *Error) { e.Outcome, e.Problem = o, &openapi.Problem{OriginalOffset: new(int64(7))} }
	}

	for _, c := range []struct {
		code   Code
		change func(*Error)
		want   string
	}{
		{CodeUnauthenticated, func(*Error) {}, "unauthenticated unknown"},
		{CodeProducerFenced, func(*Error) {}, "producer-fenced not-applied"},
		{CodeProducerFenced, outcome(openapi.Unknown), "producer-fenced unknown"},
		{CodeProducerFenced, outcome(openapi.Applied), "stored"},
	} {
		tr := newTrackerTest(t)
		batches := tr.admit(1, 1)
		tr.loseResponse(batches[0])
		tr.now = tr.now.Add(time.Second)
		tr.plan()
		tr.respond(batches[0], c.code, c.change)
		tr.tracker.failAllBatches(&Error{Code: c.code})
		tr.wantOutcome(batches[0], c.want)
		tr.wantOutcome(batches[1], string(c.code)+" unknown")
	}
}

// A connection that was refused cannot have stored anything.
func TestRefusedConnectionIsNotApplied(t *testing.T) {
	tr := newTrackerTest(t)
	b := tr.admit(1)[0]
	refused := &Error{Code: CodeUnreachable, Retryable: true, Outcome: openapi.NotApplied}

	tr.tracker.onResponse(b, batchResult{err: refused}, tr.now)
	tr.now = tr.now.Add(time.Hour)
	tr.plan()
	tr.wantOutcome(b, "delivery-timeout not-applied")
	if b := tr.admit(1)[0]; (b.seq != Sequence{PID: 7, Epoch: 2}) {
		t.Errorf("the next batch has %+v, want ID 7, epoch 2 and sequence 0", b.seq)
	}
}

func TestClassify(t *testing.T) {
	want := map[string]errorClass{
		"out-of-order-sequence": outOfOrder, "too-large": batchTooLarge, "producer-expired": producerExpired,
		"unknown-producer-id": unknownProducerID, "sequence-reused": sequenceConflict, "sequence-overlap": sequenceConflict,
		"producer-fenced": fatal, "unauthenticated": fatal, "producers-exhausted": fatal,
		"topic-deleting": retryable,
	}

	for _, p := range openapi.ProblemTypes() {
		v, ok := want[p.Code]
		switch {
		case ok:
		case p.Status >= 500 || p.Status == 429 || p.Outcome != openapi.NotApplied:
			v = unknown
		default:
			v = rejected
		}
		e := &Error{Code: Code(p.Code), Status: p.Status, Retryable: p.Retryable, Outcome: p.Outcome, FromServer: true}
		if got := classify(e); got != v {
			t.Errorf("%s is classified as %d, want %d", p.Code, got, v)
		}
	}

	if got := classify(&Error{Code: "future", Status: 408, Outcome: openapi.NotApplied, FromServer: true}); got != unknown {
		t.Errorf("a server's 408 is classified as %d, want unknown", got)
	}

	for _, status := range []int{302, 400, 401, 403, 404, 408, 409, 422, 429, 500, 502, 503, 504} {
		if got := classify(&Error{Code: CodeForeignAnswer, Status: status, Outcome: openapi.Unknown}); got != unknown {
			t.Errorf("a proxy's %d is classified as %d, want unknown", status, got)
		}
	}

	if got := classify(&Error{Code: CodeForeignAnswer, Status: 413, Outcome: openapi.Unknown}); got != batchTooLarge {
		t.Errorf("a proxy's 413 is classified as %d, want batchTooLarge", got)
	}
	replaced := &Error{Code: CodeUnauthenticated, Status: 401, Outcome: openapi.NotApplied, FromServer: true, Retryable: true}
	if got := classify(replaced); got != retryable {
		t.Errorf("after a new token was installed, the response to the old one is classified as %d, want retryable", got)
	}

	cut := &Error{Code: CodeForeignAnswer, Status: 413, Outcome: openapi.Unknown, Err: io.ErrUnexpectedEOF}
	if got := classify(cut); got != unknown {
		t.Errorf("a 413 that was cut off: %v, want unknown", got)
	}
}

// The error code constants are exactly the problem types of the API.
func TestCodesMatchTheAPI(t *testing.T) {
	have := []Code{
		CodeMalformedRequest, CodeInvalidArgument, CodeUnsupportedMediaType, CodeNotAcceptable, CodeNotFound,
		CodeMethodNotAllowed, CodeHeadersTooLarge, CodeTooLarge, CodeUnauthenticated, CodeForbidden, CodeCrossOrigin,
		CodeRateLimited, CodeUnknownTopic, CodeUnknownPartition, CodeTopicExists, CodeTopicDeleting, CodeTopicClosed,
		CodeVersionMismatch,
		CodeRecordsTrimmed, CodeRecordsDamaged, CodeOffsetOutOfRange, CodeUnknownSnapshot, CodeIdempotenceRequired,
		CodeUnknownProducerID, CodeProducersExhausted, CodeSequenceReused, CodeSequenceOverlap, CodeOutOfOrderSequence,
		CodeProducerFenced, CodeProducerExpired, CodeOverloaded, CodeStorageFull, CodeStorageFailed, CodeCommitTimeout,
		CodeNotReady, CodeDraining, CodeInternal, CodeUnsupported,
		CodeUnknownKey, CodeKeyReused, CodeOffsetMismatch, CodePositionLost, CodeUnknownConsumer, CodeConsumerFenced,
		CodeOffsetBehind,
		CodeBadSignature, CodeUnknownSource, CodeUnknownPush, CodeConsumerPushed, CodePushPaused, CodeTargetRefused,
	}

	var want []Code
	for _, p := range openapi.ProblemTypes() {
		want = append(want, Code(p.Code))
	}

	slices.Sort(have)
	slices.Sort(want)
	if !slices.Equal(have, want) {
		t.Errorf("got the constants %v\nwant the API's codes %v", have, want)
	}
}
