package endtoend

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// concurrentWorker is the main function of a program that appends the key and value of each record to a file, until it
// is interrupted. Arguments are the server's URL, the topic, the worker's name and the file.
func concurrentWorker() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	client, errClient := producer.NewClient(os.Args[1])
	out, errFile := os.OpenFile(os.Args[4], os.O_WRONLY|os.O_APPEND, 0)
	if err := errors.Join(errClient, errFile); err != nil {
		panic(err)
	}

	fmt.Println("ready")
	c := consumer.Consumer{Topic: os.Args[2], Name: os.Args[2], Member: os.Args[3], Concurrency: 16}
	err := c.Run(ctx, client, func(_ context.Context, records []producer.Stored) error {
		time.Sleep(rand.N(30 * time.Millisecond))
		_, err := fmt.Fprintf(out, "%s %s\n", records[0].Key, records[0].Value)
		return err
	})
	if !errors.Is(err, context.Canceled) {
		panic(err)
	}
}

// Concurrent workers handle every record in its key's order, through stops and kills. The scenarios in
// openapi/clients/tests/workers check the same with a local store.
func TestKafkaConcurrentWorkers(t *testing.T) {
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 2, "mails")
	runWorkersThroughKills(t, g, "mails", 2)
}

func TestConcurrentWorkersWithManyPartitions(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("mails", manyWorkerPartitions, openapi.TopicConfig{})
	runWorkersThroughKills(t, g, "mails", manyWorkerPartitions)
}

// concurrentWorkerPair is two worker processes that consume a topic. A record's value is its index among the
// records with its key.
type concurrentWorkerPair struct {
	t           *testing.T
	g           *serverProcess
	topic, file string
	partitions  int
	programs    [2]*exec.Cmd
	random      *rand.Rand
	sent        map[string]int // by key
	total       int
}

// runWorkersThroughKills stops each program, and then kills each and the server, always in the middle of a backlog.
func runWorkersThroughKills(t *testing.T, g *serverProcess, topic string, partitions int) {
	t.Helper()
	s := &concurrentWorkerPair{
		t: t, g: g, topic: topic, partitions: partitions, file: filepath.Join(t.TempDir(), "handled"),
		random: rand.New(rand.NewPCG(randomSeed(t), 0)), sent: map[string]int{},
	}
	if err := os.WriteFile(s.file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for i := range s.programs {
		s.start(i)
		defer func() { s.end(i, os.Kill) }()
	}

	for i := range s.programs {
		s.feed()
		s.end(i, os.Interrupt)
		if !s.programs[i].ProcessState.Success() {
			t.Errorf("a clean stop ended with %v, want success", s.programs[i].ProcessState)
		}
		s.start(i)
	}

	if repeats := s.awaitAll(); repeats > 0 {
		t.Errorf("clean stops repeated %d records, want 0", repeats)
	}

	for round := range 6 {
		s.feed()
		if i := round % 3; i < len(s.programs) {
			s.end(i, os.Kill)
			s.start(i)
		} else {
			g.restart(true)
		}
	}
	t.Logf("kills have repeated %d of %d records", s.awaitAll(), s.total)
}

// start starts worker i, and waits until it is ready.
func (s *concurrentWorkerPair) start(i int) {
	cmd := exec.Command("concurrent-worker", s.g.url, s.topic, "program"+strconv.Itoa(i), s.file)
	cmd.Stderr = os.Stderr
	s.programs[i] = cmd
	out, err := cmd.StdoutPipe()
	must(s.t, errors.Join(err, cmd.Start()))

	_, err = out.Read(make([]byte, 100)) // once it has printed, it handles interrupts
	must(s.t, err)
}

// end sends a signal to worker i, and waits until it has exited.
func (s *concurrentWorkerPair) end(i int, by os.Signal) {
	_ = s.programs[i].Process.Signal(by) // if it has exited early, the test fails for missing records
	_ = s.programs[i].Wait()
}

// feed appends a backlog, and returns when the programs have begun with it.
func (s *concurrentWorkerPair) feed() {
	before := s.total
	for partition := range s.partitions {
		records := make([]batch.Record, max(400/s.partitions, 4))
		for i := range records {
			key := fmt.Sprint(partition, "-", s.random.IntN(1+s.random.IntN(80)))
			records[i] = textRecord(strconv.Itoa(s.sent[key]))
			records[i].Key, records[i].KeyForm = []byte(key), batch.FormText
			s.sent[key]++
		}
		s.g.appendRecords(s.topic, partition, records...)
		s.total += len(records)
	}
	waitUntil(s.t, 2*time.Minute, "the workers have handled 100 new records", func() bool {
		first, _ := s.handled()
		return first > before+100
	})
}

// awaitAll waits until all records are handled and committed, and returns the number of repeats.
func (s *concurrentWorkerPair) awaitAll() (repeats int) {
	waitUntil(s.t, 2*time.Minute, "all is committed", func() bool {
		c, err := s.g.client.Consumer(s.t.Context(), s.topic, s.topic)
		return err == nil && c.Lag == 0
	})
	first, repeats := s.handled()
	if first != s.total {
		s.t.Fatalf("%d records were handled, want %d", first, s.total)
	}
	return repeats
}

// handled counts first deliveries and repeats so far, and checks that the first ones keep each key's order.
func (s *concurrentWorkerPair) handled() (first, repeats int) {
	text, err := os.ReadFile(s.file)
	if err != nil {
		s.t.Fatal(err)
	}

	next := map[string]int{}
	for line := range strings.Lines(string(text[:bytes.LastIndexByte(text, '\n')+1])) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch n, err := strconv.Atoi(value); {
		case err != nil || n > next[key]:
			s.t.Fatalf("key %s: record %s came before record %d", key, value, next[key])
		case n == next[key]:
			next[key]++
			first++
		default:
			repeats++
		}
	}

	return first, repeats
}
