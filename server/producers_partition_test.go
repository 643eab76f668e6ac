package server_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store/memory"
)

func TestProducersOfOnePartition(t *testing.T) {
	t.Parallel()
	runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
		// There are more producers in partition 1 than the server reads at once.
		var want []int64
		for i := range 1100 {
			pid, partition := newPID(t, s), min(i%20, 1)
			appendTo(t, s, partition, pid, 0, 0, 1, http.StatusOK)
			if partition == 1 {
				want = append(want, pid)
			}
		}

		var got []int64
		for next := new(""); next != nil; {
			path := "/producers?topic=t&partition=1&limit=400"
			if *next != "" {
				path += "&pageToken=" + *next
			}

			var page openapi.ProducerList
			if err := json.Unmarshal(serveJSON(s, http.MethodGet, path, "").Body.Bytes(), &page); err != nil {
				t.Fatal(err)
			}
			for _, p := range page.Items {
				got = append(got, p.PID)
			}
			next = page.NextPageToken
		}
		if !slices.Equal(got, want) {
			t.Errorf("got the producers %v, want %v", got, want)
		}

		for query, status := range map[string]int{"partition=1": http.StatusBadRequest, "topic=t&partition=99": http.StatusNotFound} {
			if w := serveJSON(s, http.MethodGet, "/producers?"+query, ""); w.Code != status {
				t.Errorf("%s = %d %s, want %d", query, w.Code, w.Body, status)
			}
		}
	})
}
