package producer_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/internal/logtest"
)

// All three batches are stored, and their responses are lost. Before the retry, the size limit is lowered, and the
// producer expires. The refusal of the first batch then proves nothing about those behind it.
func TestBatchesBehindOneThatIsTooLargeAreNotRepeatedAfterAnExpiry(t *testing.T) {
	for acknowledged := range 2 {
		t.Run(fmt.Sprint(acknowledged, " acknowledged"), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				log := logtest.Capture(t)
				p := w.producer()
				defer closeProducer(t, p)
				wantOffsets(t, sendAll(p, 0, acknowledged), 0)

				w.setFaults(func(r request) fault {
					switch {
					case r.Op != "append" || r.Epoch != 0:
						return fault{}
					case r.Try == 1:
						return fault{loseResponse: true, responseDelay: time.Second}
					case r.BaseSeq == int64(acknowledged):
						return fault{code: producer.CodeTooLarge, delay: time.Second}
					}
					return fault{}
				})
				futures := sendAll(p, acknowledged, 3)
				time.Sleep(500 * time.Millisecond)
				stored := w.log(0)
				noError(t, w.store.ExpireProducer(t.Context(), w.partition(0), 0))

				for _, f := range futures {
					if _, err := f.Wait(t.Context()); err != nil {
						t.Errorf("a stored record has failed with %v, want success", err)
					}
				}
				if len(stored) != acknowledged+3 {
					t.Fatalf("before the expiry, the log had %q, want all records", stored)
				}
				w.wantLog(0, stored...)

				time.Sleep(time.Minute)
				log.Want()
			})
		})
	}
}
