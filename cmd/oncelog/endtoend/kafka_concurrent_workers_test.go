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

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
	"github.com/oncelog/oncelog/store/batch"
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

// The scenarios in openapi/clients/tests/workers do the same with a disk.
func TestKafkaConcurrentWorkers(t *testing.T) {
	k := testCluster(t)
	g := k.startGateway()
	k.createTopics(g, 2, "mails")
	shareThroughKills(t, g, "mails")
}

// sharing is two programs at work on a topic with two partitions. The value of a record counts the records of its key.
type sharing struct {
	t           *testing.T
	g           *serverProcess
	topic, file string
	programs    [2]*exec.Cmd
	random      *rand.Rand
	sent        map[string]int // by key
	total       int
}

// shareThroughKills stops each program, and then kills each and the server, always in the middle of a backlog.
func shareThroughKills(t *testing.T, g *serverProcess, topic string) {
	t.Helper()
	s := &sharing{
		t: t, g: g, topic: topic, file: filepath.Join(t.TempDir(), "handled"),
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
		if s.end(i, os.Interrupt); !s.programs[i].ProcessState.Success() {
			t.Errorf("a clean stop ended with %v", s.programs[i].ProcessState)
		}
		s.start(i)
	}

	if repeats := s.awaitAll(); repeats > 0 {
		t.Errorf("clean stops have repeated %d records", repeats)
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

func (s *sharing) start(i int) {
	cmd := exec.Command("concurrent-worker", s.g.url, s.topic, "program"+strconv.Itoa(i), s.file)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err = errors.Join(err, cmd.Start()); err == nil {
		_, err = out.Read(make([]byte, 100)) // from then on it catches an interrupt
	}
	if s.programs[i] = cmd; err != nil {
		s.t.Fatal(err)
	}
}

func (s *sharing) end(i int, by os.Signal) {
	_ = s.programs[i].Process.Signal(by) // it may have ended, which the missing records show
	_ = s.programs[i].Wait()
}

// feed appends a backlog, and returns when the programs have begun with it.
func (s *sharing) feed() {
	before := s.total
	for partition := range 2 {
		records := make([]batch.Record, 200)
		for i := range records {
			key := fmt.Sprint(partition, "-", s.random.IntN(1+s.random.IntN(80)))
			records[i] = textRecord(strconv.Itoa(s.sent[key]))
			records[i].Key, records[i].KeyForm = []byte(key), batch.FormText
			s.sent[key]++
		}
		s.g.appendRecords(s.topic, partition, records...)
		s.total += len(records)
	}
	waitUntil(s.t, 2*time.Minute, "the programs go on", func() bool { first, _ := s.handled(); return first > before+100 })
}

// awaitAll waits until all records are handled and committed, and returns the number of repeats.
func (s *sharing) awaitAll() (repeats int) {
	waitUntil(s.t, 2*time.Minute, "all is committed", func() bool {
		c, err := s.g.client.Consumer(s.t.Context(), s.topic, s.topic)
		return err == nil && c.Lag == 0
	})
	first, repeats := s.handled()
	if first != s.total {
		s.t.Fatalf("%d of %d records were handled", first, s.total)
	}
	return repeats
}

// handled counts first deliveries and repeats so far, and checks that the first ones keep each key's order.
func (s *sharing) handled() (first, repeats int) {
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
