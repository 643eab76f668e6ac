package endtoend

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestSameKeyThroughKills has 50 connections retry the same record with the same Idempotency-Key while the server is
// killed. The record must be stored once, and every response must give the same position.
func TestSameKeyThroughKills(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const connections, keys = 50, 6
	g := newServerProcess(t)
	g.createTopic("t", 3, openapi.TopicConfig{})
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: connections}, Timeout: startTimeout}
	defer client.CloseIdleConnections()

	url := g.url + "/topics/t/records" // a restart writes g.url again
	send := func(key int) (where openapi.AppendRecordResponse, err error) {
		req, err := http.NewRequest(http.MethodPost, url, strings.NewReader(fmt.Sprint("order ", key)))
		if err != nil {
			return where, err
		}

		req.Header.Set("Idempotency-Key", fmt.Sprint("order-", key))
		resp, err := client.Do(req)
		if err != nil {
			return where, err
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return where, errors.New(resp.Status)
		}

		return where, json.NewDecoder(resp.Body).Decode(&where)
	}

	for key := range keys {
		var all sync.WaitGroup
		places := make([]string, connections)
		for i := range places {
			all.Go(func() {
				eventually(t, func() error {
					at, err := send(key)
					if err == nil {
						places[i] = fmt.Sprint(at.Partition, "/", *at.Offset)
					}
					return err
				})
			})
		}

		time.Sleep(time.Duration(rand.IntN(20)) * time.Millisecond) // the kill is to come at any moment
		g.restart(true)
		all.Wait()

		for _, at := range places {
			if at != places[0] {
				t.Errorf("key %d is stored at %s, and others were told %s", key, places[0], at)
			}
		}
	}

	if n := g.countRecords("t", 3); n != keys {
		t.Errorf("got %d records, want %d, one for each key", n, keys)
	}
}

// TestLeaseOfADeadWorker checks that another worker gets a dead worker's partition only when the lease ends, even if
// the server crashes meanwhile. Later commits and transactions of the first worker are refused.
func TestLeaseOfADeadWorker(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const lease = 2 * time.Second
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.createTopic("results", 1, openapi.TopicConfig{})
	request := openapi.AppendRequest{Records: []openapi.AppendRecord{{ValueText: new("x")}}}
	if _, err := g.client.Append(t.Context(), "t", 0, request); err != nil {
		t.Fatal(err)
	}

	claim := func(member string) (producer.Claim, time.Time) {
		t.Helper()
		got, err := g.client.Claim(t.Context(), "t", "c", openapi.ClaimRequest{
			Member: member, TTLMs: new(lease.Milliseconds()), WaitMs: new(int64(20_000)),
		})
		if err != nil || len(got) != 1 {
			t.Fatalf("Claim as %s = %+v, %v, want one partition", member, got, err)
		}
		until, err := time.Parse(time.RFC3339, got[0].ExpiresAt)
		if err != nil {
			t.Fatal(err)
		}
		return got[0], until
	}

	dead, end := claim("dead")
	g.restart(true)
	_, until := claim("next")
	late := until.Add(-lease).Sub(end)
	t.Logf("its successor had to wait for %v after the end of the lease", late)
	if late < 0 {
		t.Errorf("the lease was taken away %v before its end", -late)
	}

	_, err := g.client.CommitPosition(t.Context(), "t", "c", 0, openapi.CommitRequest{
		NextOffset: 1, Generation: &dead.Generation,
	})
	if !errors.Is(err, producer.CodeConsumerFenced) {
		t.Errorf("late CommitPosition = %v, want consumer-fenced", err)
	}

	_, err = g.client.Transaction(t.Context(), "late", openapi.TransactionRequest{
		Appends: []openapi.TransactionAppend{{Topic: "results", Records: []openapi.AppendRecord{{ValueText: new("X")}}}},
		Commits: []openapi.TransactionCommit{{Topic: "t", Consumer: "c", NextOffset: 1, Generation: dead.Generation}},
	})
	if !errors.Is(err, producer.CodeConsumerFenced) {
		t.Errorf("late Transaction = %v, want consumer-fenced", err)
	}
	if n := g.countRecords("results", 1); n != 0 {
		t.Errorf("the late transaction stored %d records, want 0", n)
	}
}
