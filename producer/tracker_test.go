package producer

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/sequence"
)

// C30 and C31, where sequences do not wrap: the last ones are left unused and the
// next epoch begins.
func TestC30C31SequencesExhausted(t *testing.T) {
	l := newLaneTest(t)
	l.admit()
	l.lane.nextSeq = maxBaseSeq
	a := l.admit(3)[0]
	if a.seq.BaseSeq != maxBaseSeq || a.lastSeq() > sequence.Max || l.lane.canSendNewBatch() {
		t.Fatalf("sent at %d", a.seq.BaseSeq)
	}

	l.answer(a, "")
	b := l.admit(1)[0]
	if (b.seq != Sequence{PID: 7, Epoch: 2, BaseSeq: 0}) {
		t.Errorf("goes on at %+v", b.seq)
	}
	if last := l.resets[len(l.resets)-1]; last.Reason != ResetExhausted {
		t.Errorf("got %+v", last)
	}
}

// A collision in the middle must not renumber an earlier batch that is undecided.
func TestCollisionWaitsForEarlierBatches(t *testing.T) {
	for _, code := range []Code{CodeSequenceReused, CodeSequenceOverlap} {
		l := newLaneTest(t)
		bs := l.admit(1, 1, 1)
		l.lose(bs[0])
		l.answer(bs[1], code)
		l.answer(bs[2], CodeOutOfOrderSequence)
		l.wantOutcome(bs[1], string(code)+" not-applied")
		l.now = l.now.Add(time.Second)
		if p := l.plan(); p.resend != bs[0] || p.needID {
			t.Fatalf("%s: planned %+v, want the first batch to be sent again", code, p)
		}
		if bs[0].seq != (Sequence{PID: 7, Epoch: 1, BaseSeq: 0}) {
			t.Fatalf("%s: the undecided batch was renumbered to %+v", code, bs[0].seq)
		}

		l.answer(bs[0], "")
		if p := l.plan(); !p.needID {
			t.Fatalf("%s: planned %+v, want another id", code, p)
		}

		l.ids.set(openapi.ProducerID{PID: 8})
		if p := l.plan(); p.resend != bs[2] || (bs[2].seq != Sequence{PID: 8}) {
			t.Errorf("%s: planned %+v at %+v", code, p, bs[2].seq)
		}
	}
}

// An overlap after a lost answer: the state tells whether it was this batch.
func TestOverlapAfterALostAnswer(t *testing.T) {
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
			l := newLaneTest(t)
			b := l.admit(2)[0]
			l.lose(b)
			l.now = l.now.Add(time.Second)
			l.plan()
			l.answer(b, CodeSequenceOverlap)
			l.wantOutcome(b, "")
			if p := l.plan(); p.probe != b {
				t.Fatalf("planned %+v, want to ask", p)
			}

			l.lane.onProbeResponse(b, tt.found, nil, l.now)
			l.plan()
			l.wantOutcome(b, tt.want)
		})
	}
}

// What must not be asked is sent again; what cannot be asked for is asked for later.
func TestAskingFails(t *testing.T) {
	l := newLaneTest(t)
	b := l.admit(1)[0]
	l.lose(b)
	l.now = l.now.Add(2 * time.Minute)
	if p := l.plan(); p.probe != b {
		t.Fatalf("planned %+v, want to ask", p)
	}

	l.wantOutcome(b, "delivery-timeout unknown")
	l.lane.onProbeResponse(b, openapi.PartitionProducer{}, &Error{Code: CodeUnreachable, Retryable: true}, l.now)
	if p := l.plan(); p.probe != nil || p.resend != nil || l.lane.timeUntilNextDeadline(l.now) > 2*time.Second {
		t.Errorf("planned %+v, want a pause", p)
	}

	l.now = l.now.Add(2 * time.Second)
	if p := l.plan(); p.probe != b {
		t.Fatalf("planned %+v, want to ask", p)
	}

	l.lane.onProbeResponse(b, openapi.PartitionProducer{},
		&Error{Code: CodeForbidden, Status: 403, FromServer: true, Outcome: openapi.NotApplied}, l.now)
	if p := l.plan(); p.resend != b {
		t.Errorf("planned %+v, want to send again", p)
	}

	l.answer(b, "")
	l.plan()
	if !l.lane.canSendNewBatch() || l.lane.nextSeq != 1 {
		t.Errorf("the partition does not go on")
	}
}

// A gap is evidence only if the batch was the lowest when it was sent.
func TestGapIsJudgedByWhatWasKnownWhenSent(t *testing.T) {
	l := newLaneTest(t)
	bs := l.admit(1, 1)
	l.answer(bs[0], "")
	l.plan() // bs[1] is the lowest now, but was not
	l.answer(bs[1], CodeOutOfOrderSequence)
	if p := l.plan(); p.resend != bs[1] || bs[1].seq.Epoch != 1 {
		t.Fatalf("planned %+v, epoch %d", p, bs[1].seq.Epoch)
	}
	l.answer(bs[1], CodeOutOfOrderSequence)
	if p := l.plan(); p.resend != bs[1] || (bs[1].seq != Sequence{PID: 7, Epoch: 2}) {
		t.Errorf("planned %+v at %+v, want the next epoch", p, bs[1].seq)
	}
}

// Resets that do not help come ever more slowly.
func TestResetsBackOff(t *testing.T) {
	l := newLaneTest(t)
	b := l.admit(1)[0]
	start := l.now
	for range 10 {
		l.answer(b, CodeProducerExpired)
		for p := l.plan(); p.resend == nil; p = l.plan() {
			l.now = l.now.Add(l.lane.timeUntilNextDeadline(l.now))
		}
	}
	if d := l.now.Sub(start); d < 3*time.Second {
		t.Errorf("ten resets in %v", d)
	}
}

// A split keeps the sequences, and what was in flight behind it its own.
func TestSplitInTheMiddle(t *testing.T) {
	l := newLaneTest(t)
	bs := l.admit(1, 4, 2)
	l.answer(bs[0], "")
	l.answer(bs[1], CodeTooLarge)
	l.answer(bs[2], CodeOutOfOrderSequence)

	var sent []int64
	for range 3 {
		p := l.plan()
		sent = append(sent, p.resend.seq.BaseSeq)
		l.answer(p.resend, "")
	}

	if l.plan(); !slices.Equal(sent, []int64{1, 3, 5}) || len(l.lane.batches) != 0 || l.lane.nextSeq != 7 {
		t.Errorf("sent %v, next %d", sent, l.lane.nextSeq)
	}

	// After a lost answer the batch may be stored: it is asked for, and not split.
	l = newLaneTest(t)
	b := l.admit(4)[0]
	l.lose(b)
	l.now = l.now.Add(time.Second)
	l.plan()
	l.answer(b, CodeTooLarge)
	if p := l.plan(); p.probe != b {
		t.Fatalf("planned %+v, want to ask", p)
	}

	l.lane.onProbeResponse(b, openapi.PartitionProducer{},
		&Error{Code: CodeUnknownProducerID, FromServer: true, Status: 404}, l.now)
	first := l.plan().resend
	if first == nil || first.Count != 2 {
		t.Fatalf("planned %+v, want the first half", first)
	}

	// The first request was still on its way, and has stored all of it.
	second := l.lane.batches[1]
	l.answer(first, CodeSequenceOverlap)
	if p := l.plan(); p.probe != first {
		t.Fatalf("planned %+v, want to ask", p)
	}

	l.lane.onProbeResponse(first, openapi.PartitionProducer{
		Epoch: 1, LastSeq: 3, Recent: []openapi.RememberedBatch{{LastSeq: 3}},
	}, nil, l.now)
	l.wantOutcome(first, "sequence-overlap unknown")
	l.wantOutcome(second, "undecided unknown")
}

// An expired state of a higher epoch is somebody else's.
func TestExpiredUnderAHigherEpochIsFatal(t *testing.T) {
	l := newLaneTest(t)
	b := l.admit(1)[0]
	l.answer(b, CodeProducerExpired, func(e *Error) { e.Problem = &openapi.Problem{LastEpoch: new(int64(9))} })
	l.wantOutcome(b, "producer-expired not-applied")
	if l.stopped == nil {
		t.Error("the producer goes on, want a fatal error")
	}
}

// Batches that were given up on are never sent again under new sequences: the old ones
// may yet arrive.
func TestGivenUpBatchesAreNotRenumbered(t *testing.T) {
	l := newLaneTest(t)
	bs := l.admit(1, 1)
	l.lose(bs[0])
	l.lose(bs[1])
	l.now = l.now.Add(time.Hour)
	if p := l.plan(); p.probe != bs[0] {
		t.Fatalf("planned %+v, want to ask", p)
	}

	l.lane.onProbeResponse(bs[0], openapi.PartitionProducer{},
		&Error{Code: CodeUnknownProducerID, FromServer: true, Status: 404}, l.now)
	if p := l.plan(); p.resend != nil || p.probe != nil || len(l.lane.batches) != 0 {
		t.Errorf("planned %+v, %d in flight; want none", p, len(l.lane.batches))
	}

	l.wantOutcome(bs[1], "delivery-timeout unknown")
	if b := l.admit(1)[0]; (b.seq != Sequence{PID: 7, Epoch: 2}) {
		t.Errorf("goes on at %+v", b.seq)
	}
}

// The end of everything does not tell what an earlier request has done, unless it comes from
// a newer epoch: then the answer says what became of the batch.
func TestFatalAfterALostAnswer(t *testing.T) {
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
		l := newLaneTest(t)
		bs := l.admit(1, 1)
		l.lose(bs[0])
		l.now = l.now.Add(time.Second)
		l.plan()
		l.answer(bs[0], c.code, c.change)
		l.lane.failAllBatches(&Error{Code: c.code})
		l.wantOutcome(bs[0], c.want)
		l.wantOutcome(bs[1], string(c.code)+" unknown")
	}
}

// A connection that was refused cannot have stored anything.
func TestNeverReached(t *testing.T) {
	l := newLaneTest(t)
	b := l.admit(1)[0]
	l.lane.onResponse(b, batchResult{err: &Error{Code: CodeUnreachable, Retryable: true, Outcome: openapi.NotApplied}}, l.now)
	l.now = l.now.Add(time.Hour)
	l.plan()
	l.wantOutcome(b, "delivery-timeout not-applied")
	if b := l.admit(1)[0]; (b.seq != Sequence{PID: 7, Epoch: 2}) {
		t.Errorf("goes on at %+v", b.seq)
	}
}

func TestJudge(t *testing.T) {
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
			t.Errorf("%s is judged %d, want %d", p.Code, got, v)
		}
	}

	if got := classify(&Error{Code: "future", Status: 408, Outcome: openapi.NotApplied, FromServer: true}); got != unknown {
		t.Errorf("a server's 408 is judged %d, want unknown", got)
	}

	for _, status := range []int{302, 400, 401, 403, 404, 408, 409, 422, 429, 500, 502, 503, 504} {
		if got := classify(&Error{Code: CodeForeignAnswer, Status: status, Outcome: openapi.Unknown}); got != unknown {
			t.Errorf("a proxy's %d is judged %d, want unknown", status, got)
		}
	}

	if got := classify(&Error{Code: CodeForeignAnswer, Status: 413, Outcome: openapi.Unknown}); got != batchTooLarge {
		t.Errorf("a proxy's 413 is judged %d", got)
	}
	replaced := &Error{Code: CodeUnauthenticated, Status: 401, Outcome: openapi.NotApplied, FromServer: true, Retryable: true}
	if got := classify(replaced); got != retryable {
		t.Errorf("after a new token was installed, the answer to the old one is judged %d, want later", got)
	}

	cut := &Error{Code: CodeForeignAnswer, Status: 413, Outcome: openapi.Unknown, Err: io.ErrUnexpectedEOF}
	if got := classify(cut); got != unknown {
		t.Errorf("a 413 that was cut off: %v, want unknown", got)
	}
}

// Every code of the contract has a constant, and no other has.
func TestCodesAreTheContracts(t *testing.T) {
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
		t.Errorf("constants %v\nthe contract has %v", have, want)
	}
}
