package endtoend

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// A wideSender is a program with one of the client libraries, behind a balancer of its own. In each round, it sends a
// record to every partition. The record's key is the sender's name, and its value is the number of the round.
type wideSender struct {
	*balancer
	name      string
	sendRound func(topic string, round int) // does not wait for the results

	mu       sync.Mutex
	results  [widePartitions]int
	failures map[int]string // the last one of each partition
}

// For each line with a topic and a round, these programs print the partition and the result of each record.
const (
	wideSenderInPython = `
import os, sys
clients, url, name = sys.argv[1:]
sys.path.insert(0, clients + "/python/src")
from oncelog import Client

log = Client(url)
for topic, number in map(str.split, sys.stdin):
    for p in range(64):
        sent = log.send(topic, int(number), key=name, partition=p)
        sent.add_done_callback(lambda sent, p=p: os.write(1, f"{p} {sent.exception() or 'ok'}\n".encode()))`

	wideSenderInTypeScript = `
import { createInterface } from "node:readline";
const [clients, url, key] = process.argv.slice(1);
const { Client } = await import(clients + "/typescript/dist/index.js");

const log = new Client(url);
for await (const line of createInterface({ input: process.stdin })) {
  const [topic, round] = line.split(" ");
  for (let partition = 0; partition < 64; partition++) {
    const report = (result) => console.log(partition + " " + result);
    log.send(topic, Number(round), { key, partition }).then(() => report("ok"), report);
  }
}`
)

func (s *wideSender) startInGo(t *testing.T) {
	t.Helper()
	p, err := producer.New(s.url)
	must(t, err)
	t.Cleanup(func() { _ = p.Close(context.Background()) })

	s.sendRound = func(topic string, round int) {
		for partition := range widePartitions {
			r := producer.Record{Topic: topic, Partition: &partition, Key: []byte(s.name), Value: fmt.Append(nil, round)}
			p.SendFunc(t.Context(), r, func(_ producer.Ack, err error) {
				result := "ok"
				if err != nil {
					result = err.Error()
				}
				s.addResult(partition, result)
			})
		}
	}
}

func (s *wideSender) startProgram(t *testing.T, program string, args ...string) {
	t.Helper()
	clients, err := filepath.Abs("../../../openapi/clients")
	must(t, err)

	cmd := exec.CommandContext(t.Context(), program, append(args, clients, s.url, s.name)...)
	var warnings syncBuffer
	cmd.Stderr = &warnings
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)

	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // it has been killed
		if text := warnings.String(); t.Failed() {
			t.Logf("the last warnings of %s:\n%s", s.name, text[max(0, len(text)-2000):])
		}
	})

	s.sendRound = func(topic string, round int) { fmt.Fprintln(in, topic, round) }
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			number, result, _ := strings.Cut(lines.Text(), " ")
			partition, _ := strconv.Atoi(number)
			s.addResult(partition, result)
		}
	}()
}

func (s *wideSender) addResult(partition int, result string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.results[partition]++
	if result != "ok" {
		s.failures[partition] = result
	}
}

func (s *wideSender) progress(partition int) (results int, failure string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.results[partition], s.failures[partition]
}

// wideTraffic has a wideSender for each client library.
type wideTraffic struct {
	t       *testing.T
	gateway *serverProcess
	senders []*wideSender

	rounds        int
	roundsByTopic map[string][]string
	// checkedPartitions is the number of partitions, from 0, whose records must be stored.
	checkedPartitions int
}

// startWideTraffic returns when all senders combine their batches for the topic.
func startWideTraffic(t *testing.T, topic string, o balancerOptions) *wideTraffic {
	t.Helper()
	w := newWideTraffic(t, o)
	w.sendUntilAllCombine(topic)
	return w
}

func newWideTraffic(t *testing.T, o balancerOptions) *wideTraffic {
	t.Helper()
	w := &wideTraffic{t: t, gateway: o.gateways[0], roundsByTopic: map[string][]string{}, checkedPartitions: widePartitions}
	add := func(language string) *wideSender {
		s := &wideSender{balancer: startBalancer(t, o), name: t.Name() + " in " + language, failures: map[int]string{}}
		w.senders = append(w.senders, s)
		return s
	}

	add("Python").startProgram(t, findPython(t), "-Bc", wideSenderInPython)
	add("TypeScript").startProgram(t, testenv.FindNode(t), "--input-type=module", "-e", wideSenderInTypeScript)
	add("Go").startInGo(t)
	return w
}

func (w *wideTraffic) beginRound(topic string) {
	for _, s := range w.senders {
		s.sendRound(topic, w.rounds)
	}
	w.roundsByTopic[topic] = append(w.roundsByTopic[topic], strconv.Itoa(w.rounds))
	w.rounds++
}

// sendRound fails the test unless the records of this round and all earlier ones are acknowledged.
func (w *wideTraffic) sendRound(topic string) {
	w.t.Helper()
	w.beginRound(topic)

	for _, s := range w.senders {
		for partition := range w.checkedPartitions {
			waitUntil(w.t, 2*time.Minute, s.name+" has its results", func() bool {
				results, failure := s.progress(partition)
				if failure != "" {
					w.t.Fatalf("%s got %q in partition %d, want success", s.name, failure, partition)
				}
				return results == w.rounds
			})
		}
	}
}

// sendUntilAllCombine ends with a round in which each sender has made combined requests, and none has failed.
func (w *wideTraffic) sendUntilAllCombine(topic string) {
	w.t.Helper()
	isPaused := func(s *wideSender) bool { return s.combinedStored.Load() == 0 || s.combinedFailed.Load() > 0 }

	waitUntil(w.t, 3*time.Minute, "all senders combine their batches", func() bool {
		for _, s := range w.senders {
			s.combinedStored.Store(0)
			s.combinedFailed.Store(0)
		}
		w.sendRound(topic)
		return !slices.ContainsFunc(w.senders, isPaused)
	})
}

// haveAllFailedToCombine reports whether a combined request of each sender has failed since sendUntilAllCombine.
func (w *wideTraffic) haveAllFailedToCombine() bool {
	return !slices.ContainsFunc(w.senders, func(s *wideSender) bool { return s.combinedFailed.Load() == 0 })
}

func (w *wideTraffic) wantStoredOnceInOrder(topic string) {
	w.t.Helper()
	for partition := range w.checkedPartitions {
		stored := map[string][]string{}
		for r, err := range w.gateway.client.Read(w.t.Context(), topic, partition, producer.Read{}) {
			must(w.t, err)
			stored[string(r.Key)] = append(stored[string(r.Key)], string(r.Value))
		}

		for _, s := range w.senders {
			if got, want := stored[s.name], w.roundsByTopic[topic]; !slices.Equal(got, want) {
				w.t.Fatalf("partition %d has the rounds %v of %s, want %v", partition, got, s.name, want)
			}
		}
	}
}
