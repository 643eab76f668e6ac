package sequence_test

import (
	"testing"

	"github.com/oncelog/oncelog/store/sequence"
)

// appendNext does what an engine does for a batch that arrives in order.
func appendNext(s *sequence.State) {
	a := sequence.Attempt{BaseSeq: s.NextSeq(), Count: 3, Digest: payloadA}
	if sequence.Check(s, a).Kind == sequence.Append {
		*s = s.Apply(a, a.BaseSeq, a.BaseSeq)
	}
}

func BenchmarkCheckApply(b *testing.B) {
	b.ReportAllocs()
	var s sequence.State
	for b.Loop() {
		appendNext(&s)
	}
}

func BenchmarkCheckDuplicate(b *testing.B) {
	b.ReportAllocs()
	s := stateWithBatches(0, 7)
	a := attemptOf(0, 4, 2, payloadA) // the oldest that is remembered
	for b.Loop() {
		if sequence.Check(&s, a).Kind != sequence.Duplicate {
			b.Fatal("Check did not return Duplicate")
		}
	}
}

// BenchmarkEncode and BenchmarkDecode use a state with a full window, as snapshots hold it.
func BenchmarkEncode(b *testing.B) {
	b.ReportAllocs()
	s := stateWithBatches(0, 7)
	var buf []byte
	for b.Loop() {
		var err error
		if buf, err = s.AppendBinary(buf[:0]); err != nil {
			b.Fatal(err)
		}
	}
	b.SetBytes(int64(len(buf)))
}

func BenchmarkDecode(b *testing.B) {
	b.ReportAllocs()
	s := stateWithBatches(0, 7)
	buf, err := s.AppendBinary(nil)
	if err != nil {
		b.Fatal(err)
	}
	b.SetBytes(int64(len(buf)))
	for b.Loop() {
		if _, _, err := sequence.DecodeState(buf); err != nil {
			b.Fatal(err)
		}
	}
}

func TestRuleAllocatesNothing(t *testing.T) {
	var s sequence.State
	retry := attemptOf(0, 0, 3, payloadA)
	if n := testing.AllocsPerRun(100, func() {
		appendNext(&s)
		sequence.Check(&s, retry)
	}); n != 0 {
		t.Errorf("got %v allocations, want 0", n)
	}
	if s.NextSeq() == 0 {
		t.Error("nothing was appended")
	}
}
