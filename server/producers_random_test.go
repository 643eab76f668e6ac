package server_test

import (
	"fmt"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/bolt"
)

// A server restarts on an empty volume, and a second program gets an ID. If that were the ID of the first program,
// each one's records would be dropped as retries of the other's.
func TestReplacedStoreIssuesOtherIDs(t *testing.T) {
	t.Parallel()
	for _, route := range [][2]string{{"POST", "/producers"}, {"PUT", "/producers/job"}} {
		startAndGetID := func() (*env, int64) {
			st, err := bolt.Open(t.TempDir(), bolt.Options{DiskReserve: -1})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = st.Close() })

			e := newEnvWithStore(t, st)
			return e, decodeBody[openapi.Producer](e.do(route[0], route[1], "").wantStatus(201)).PID
		}
		_, lostID := startAndGetID()
		replacement, _ := startAndGetID()

		replacement.do("PUT", "/topics/t", "").wantStatus(201)
		batch := fmt.Sprintf(`{"pid":%d,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`, lostID)
		replacement.doJSON("POST", "/topics/t/partitions/0/batches", batch).wantProblem("unknown-producer-id")
	}
}
