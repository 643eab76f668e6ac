package server_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// newEnvWithTroubledProducers returns a server with these producers:
//
//	0 is healthy in the topic a.
//	1 has stored a batch in a, and has left a gap.
//	2 has stored nothing, and has left a gap in a.
//	3 has stored nothing, and has left a gap in a-eu.
//	4 has left a gap in a, and has then expired.
func newEnvWithTroubledProducers(t *testing.T) *env {
	t.Helper()
	e := newBoltEnv(t)
	e.do(http.MethodPut, "/topics/a", "").wantStatus(http.StatusCreated)
	e.do(http.MethodPut, "/topics/a-eu", "").wantStatus(http.StatusCreated)
	for range 5 {
		e.do(http.MethodPost, "/producers", "").wantStatus(http.StatusCreated)
	}

	send := func(pid int, topic string, baseSeq, status int) {
		t.Helper()
		body := fmt.Sprintf(`{"pid":%d,"epoch":0,"baseSeq":%d,"records":[%s]}`, pid, baseSeq, jsonRecords(1))
		e.doJSON(http.MethodPost, "/topics/"+topic+"/partitions/0/batches", body).wantStatus(status)
	}
	for _, pid := range []int{0, 1, 4} {
		send(pid, "a", 0, http.StatusOK)
	}
	for pid, topic := range map[int]string{1: "a", 2: "a", 3: "a-eu", 4: "a"} {
		send(pid, topic, 20_000, http.StatusConflict)
	}
	e.do(http.MethodDelete, "/topics/a/partitions/0/producers/4", "").wantStatus(http.StatusNoContent)
	return e
}

func TestListProducersWithFindings(t *testing.T) {
	t.Parallel()
	e := newEnvWithTroubledProducers(t)

	for query, want := range map[string]struct {
		pids    []int64
		hasMore bool
	}{
		"":                {pids: []int64{2, 3, 4}},
		"order=desc":      {pids: []int64{3, 2, 4}},
		"topic=a":         {pids: []int64{2, 4}},
		"topic=a-eu":      {pids: []int64{3}},
		"search=3":        {pids: []int64{3}},
		"pid=2":           {pids: []int64{2}},
		"state=idle":      {},
		"limit=1":         {pids: []int64{1}, hasMore: true},
		"limit=2&topic=a": {pids: []int64{2, 4}},
	} {
		list := decodeBody[openapi.ProducerList](e.get("/producers?withFindings=true&" + query).wantStatus(http.StatusOK))
		var pids []int64
		for _, p := range list.WithFindings {
			pids = append(pids, p.PID)
			if hasState := p.PID == 1; hasState != (p.Partitions == 1 && p.NextSeq == 1) || p.HasExpired != (p.PID == 4) {
				t.Errorf("%q lists %+v, want only producer 1 to have state, and only 4 to have expired", query, p)
			}
		}
		if !slices.Equal(pids, want.pids) || list.HasMoreWithFindings != want.hasMore {
			t.Errorf("%q lists %v with more: %t, want %+v", query, pids, list.HasMoreWithFindings, want)
		}
	}

	if list := decodeBody[openapi.ProducerList](e.get("/producers")); len(list.Items) != 2 || list.WithFindings != nil {
		t.Errorf("the default list is %+v, want only the two producers that have state", list)
	}
}
