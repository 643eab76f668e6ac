package endtoend

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

var (
	chainEvents = flag.Int("webhooks.events", testrun.Size(320, 1600), "events that the tests of a chain of servers send")
	chainKills  = flag.Int("webhooks.kills", testrun.Size(1, 3), "how often those tests kill each end of the chain")
)

const (
	chainTopic      = "chain"
	chainPartitions = 4
	chainAccounts   = 8 // each sends its events one after the other
)

// chain is a log that takes signed webhooks, and pushes them to the source of a second log.
type chain struct {
	t      *testing.T
	first  []*serverProcess // a server, or gateways of one cluster
	second *serverProcess
	rand   *mathrand.Rand
	sender *hookSender
}

type chainEvent struct {
	ID      string `json:"id"`
	Account int    `json:"account"`
	N       int    `json:"n"`
}

// TestWebhooksExactlyOnceThroughKills sends each event one to three times to one server, which pushes it to another,
// while both are killed. The second must have each event once, in the order of the first.
func TestWebhooksExactlyOnceThroughKills(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	first := newServerProcess(t, "--push-allow", "127.0.0.1")
	first.createTopic(chainTopic, chainPartitions, openapi.TopicConfig{})
	newChain(t, first).run()
}

// TestKafkaWebhooksExactlyOnce does the same with two gateways as the first. Each request goes to either.
func TestKafkaWebhooksExactlyOnce(t *testing.T) {
	k := testCluster(t)
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(rand.Text()+rand.Text()), 0o600); err != nil {
		t.Fatal(err)
	}

	flags := []string{"--kafka", k.addresses, "--secret-key-file", key, "--push-allow", "127.0.0.1"}
	a, b := newServerProcess(t, flags...), newServerProcess(t, flags...)
	k.createTopics(a, chainPartitions, chainTopic)
	newChain(t, a, b).run()
}

func newChain(t *testing.T, first ...*serverProcess) *chain {
	t.Helper()
	c := &chain{
		t: t, first: first, second: newServerProcess(t), rand: mathrand.New(mathrand.NewPCG(randomSeed(t), 0)),
		sender: newHookSender(t, "stripe"),
	}

	c.second.createTopic(chainTopic, chainPartitions, openapi.TopicConfig{})
	c.second.putSource(chainTopic, openapi.SourceSettings{Preset: "standard", KeyFrom: "header:oncelog-partition"})
	first[0].putSource(chainTopic, openapi.SourceSettings{Preset: "stripe", KeyFrom: "body:/account"})
	first[0].putPush(chainTopic, "second", openapi.PushRequest{
		URL: c.second.url + "/hooks/" + chainTopic, MaxDelayMs: new(int64(1000)),
	})

	for _, g := range first {
		eventually(t, func() error { _, err := g.client.Push(t.Context(), chainTopic, "second"); return err })
	}
	return c
}

// run sends the events in rounds. Each round kills one server while events are in flight.
func (c *chain) run() {
	rounds := 2 * *chainKills
	each := (*chainEvents-1)/(rounds*chainAccounts) + 1 // of an account in a round, rounded up
	plans := c.plan(rounds, each)

	hooks := make([]string, len(c.first))
	for i, g := range c.first {
		hooks[i] = g.url + "/hooks/" + chainTopic
	}

	ctx, cancel := context.WithCancel(c.t.Context())
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()

	size := each * chainAccounts
	for round := range rounds {
		for _, events := range plans[round] {
			sending.Go(func() { c.send(ctx, hooks, events) })
		}
		c.awaitSecond(round*size + 1 + c.rand.IntN(size/2))
		if round%2 == 0 {
			c.second.restart(true)
		} else {
			c.first[round/2%len(c.first)].restart(true)
			if len(c.first) > 1 && round < rounds-1 {
				c.endLeases()
			}
		}

		sending.Wait()
		c.awaitSecond((round + 1) * size)
	}

	eventually(c.t, func() error { // until then, a repeat could still be stored
		if push, err := c.first[0].client.Consumer(ctx, chainTopic, "second"); err != nil || push.Lag > 0 {
			return fmt.Errorf("the push has not committed everything: %+v, %w", push, err)
		}
		return nil
	})

	c.check(rounds * each)
	c.t.Logf("%d events arrived once and in order; each end was killed %d times", rounds*size, *chainKills)
}

// plan returns what each account sends in each round. A repeat follows at once, or up to two rounds later.
func (c *chain) plan(rounds, each int) [][chainAccounts][]chainEvent {
	type send struct{ at, n int }
	plans := make([][chainAccounts][]chainEvent, rounds)
	for account := range chainAccounts {
		var sends []send
		for n := range rounds * each {
			sends = append(sends, send{n, n})
			for range c.rand.IntN(3) {
				sends = append(sends, send{n + c.rand.IntN(2)*c.rand.IntN(2*each), n})
			}
		}
		slices.SortStableFunc(sends, func(a, b send) int { return cmp.Compare(a.at, b.at) })
		for _, s := range sends {
			list := &plans[min(s.at/each, rounds-1)][account]
			*list = append(*list, chainEvent{fmt.Sprintf("evt_%d_%d", account, s.n), account, s.n})
		}
	}

	return plans
}

// send sends each event until it gets status 200, as a webhook sender does.
func (c *chain) send(ctx context.Context, hooks []string, events []chainEvent) {
	for _, e := range events {
		body, _ := json.Marshal(e)
		for ctx.Err() == nil {
			status, response, err := c.sender.post(hooks[mathrand.IntN(len(hooks))], e.ID, string(body), time.Now())
			if err == nil && status == http.StatusOK {
				break
			}
			if err == nil && status < http.StatusInternalServerError {
				c.t.Errorf("%s was refused: %s", e.ID, response)
				return
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
}

// awaitSecond waits until the second log has a number of records. It allows for a lease that has to run out.
func (c *chain) awaitSecond(want int) {
	c.t.Helper()
	for deadline := time.Now().Add(2 * startTimeout); ; time.Sleep(2 * time.Millisecond) {
		have := 0
		for partition := range chainPartitions {
			p, err := c.second.client.Partition(c.t.Context(), chainTopic, partition)
			if err != nil {
				c.t.Fatal(err)
			}
			have += int(p.NextOffset)
		}
		if have >= want {
			return
		}
		if c.t.Failed() || time.Now().After(deadline) {
			push, err := c.first[0].client.Push(c.t.Context(), chainTopic, "second")
			c.t.Fatalf("the second log has %d of %d records; the push: %+v, %v", have, want, push, err)
		}
	}
}

// endLeases avoids the 30-second wait for a killed gateway's leases by committing each position again. That also
// fences the other gateway and may rewind a little, which only causes more repeats.
func (c *chain) endLeases() {
	client := c.first[0].client
	eventually(c.t, func() error {
		now, err := client.Consumer(c.t.Context(), chainTopic, "second")
		for _, p := range now.Partitions {
			if err == nil && p.Holder != nil {
				_, err = client.CommitPosition(c.t.Context(), chainTopic, "second", p.Partition,
					openapi.CommitRequest{NextOffset: p.NextOffset, Rewind: true})
			}
		}
		return err
	})
}

// check expects the events of each account once and in order, and each partition of the first log whole in the second.
func (c *chain) check(each int) {
	c.t.Helper()
	stored := c.read(c.first[0], func(r *producer.Stored) string { return strconv.Itoa(*r.Partition) })
	arrived := c.read(c.second, func(r *producer.Stored) string { return string(r.Key) })

	var next [chainAccounts]int
	for partition, events := range arrived {
		for _, e := range events {
			if e.N != next[e.Account] {
				c.t.Fatalf("the second log has %s where event %d of that account belongs", e.ID, next[e.Account])
			}
			next[e.Account]++
		}
		if !slices.Equal(events, stored[partition]) {
			c.t.Errorf("partition %s has %d events; the second log has %d of it, or another order",
				partition, len(stored[partition]), len(events))
		}
	}
	if slices.ContainsFunc(next[:], func(n int) bool { return n != each }) {
		c.t.Errorf("the second log has %v events of the accounts, want %d of each", next, each)
	}
}

// read returns the events of a log in groups.
func (c *chain) read(g *serverProcess, group func(*producer.Stored) string) map[string][]chainEvent {
	c.t.Helper()
	all := map[string][]chainEvent{}
	for partition := range chainPartitions {
		for r, err := range g.client.Read(c.t.Context(), chainTopic, partition, producer.Read{Limit: 10_000}) {
			var e chainEvent
			if err := cmp.Or(err, json.Unmarshal(r.Value, &e)); err != nil {
				c.t.Fatal(err)
			}
			all[group(&r)] = append(all[group(&r)], e)
		}
	}
	return all
}
