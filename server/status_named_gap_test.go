package server_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

// Each letter is a record. The producer stores its first records, has the batch efg at sequence 4 refused, and goes on
// from sequence 2, first under the same epoch and then under a new one.
func TestGapOfNamedProducerLeavesOutWhatANewEpochHasStored(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ sameEpoch, newEpoch, want string }{
		"part of the gap":           {"", "c", "sequences 3 to 6 are missing."},
		"the whole gap":             {"", "cd", "sequences 4 to 6 are missing."},
		"part of the refused batch": {"cd", "e", "the refused records of sequences 5 to 6 may be missing."},
		"other records":             {"", "efghi", "the records that had sequences 2 to 6 in epoch 0 may be missing."},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
				send := func(want, epoch, seq int, letters string) {
					t.Helper()
					records := `{"value":"` + strings.Join(strings.Split(letters, ""), `"},{"value":"`) + `"}`
					body := fmt.Sprintf(`{"pid":0,"epoch":%d,"baseSeq":%d,"records":[%s]}`, epoch, seq, records)
					if w := serveJSON(s, http.MethodPost, "/topics/t/partitions/0/batches", body); w.Code != want {
						t.Fatalf("%s = %d %s, want %d", body, w.Code, w.Body, want)
					}
				}

				serveJSON(s, http.MethodPut, "/producers/importer", "")
				send(http.StatusOK, 0, 0, "ab")
				send(http.StatusConflict, 0, 4, "efg")
				time.Sleep(time.Minute) // a young gap raises no finding
				if c.sameEpoch != "" {
					send(http.StatusOK, 0, 2, c.sameEpoch)
				}
				serveJSON(s, http.MethodPut, "/producers/importer", "")
				send(http.StatusOK, 1, 2+len(c.sameEpoch), c.newEpoch)

				findings := nextStatus(t, s).Findings
				if !slices.ContainsFunc(findings, func(f openapi.Finding) bool { return strings.HasSuffix(f.Sentence, c.want) }) {
					t.Errorf("got the findings %+v, want one that ends with %q", findings, c.want)
				}
			})
		})
	}
}
