package producer

import (
	"encoding/json"
	"testing"
	"time"
)

// The server's loss of a producer's state concerns only the epoch in which it happened. In a later epoch, an ordinary
// expiry proves that a batch with a lost response is not stored, so the batch is sent again instead of failing.
func TestExpiryAfterAnEarlierLossOfState(t *testing.T) {
	l := newLaneTest(t)
	expireAndResend := func(b *pendingBatch, fields string, wantEpoch int64) {
		t.Helper()
		l.answer(b, CodeProducerExpired, func(e *Error) {
			if err := json.Unmarshal([]byte(fields), &e.Problem); err != nil {
				t.Fatal(err)
			}
		})
		if next := l.plan(); next.resend != b || b.seq.Epoch != wantEpoch {
			t.Fatalf("the batch was not resent under epoch %d; its outcome is %q", wantEpoch, l.outcome(b))
		}
		l.answer(b, "")
		l.wantOutcome(b, "stored")
	}
	expireAndResend(l.admit(1)[0], `{"lastEpoch": 1, "lastSeq": null}`, 2)

	b := l.admit(1)[0]
	l.lose(b)
	l.now = l.now.Add(time.Second)
	if next := l.plan(); next.resend != b {
		t.Fatalf("planned %+v, want the retry", next)
	}
	expireAndResend(b, `{"lastEpoch": 2, "lastSeq": 0}`, 3)
}
