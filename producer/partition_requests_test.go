package producer

import (
	"testing"
	"testing/synctest"
)

// A partition can have more requests in flight than its channel has room for, because a later acknowledgement can prove
// that a batch is stored while its own request goes on.
func TestResultsOfRequestsNeitherBlockNorGetLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &partitionSender{p: &Producer{}, completions: make(chan func(), 1), requestsInFlight: 3}
		handled := 0
		for range 3 {
			s.completeRequest(func() { handled++ })
		}

		for s.requestsInFlight > 0 {
			(<-s.completions)()
		}
		if handled != 3 {
			t.Errorf("%d results were handled, want 3", handled)
		}
	})
}
