package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// An oncelogServer is a data directory with one topic, the process that serves it, and a client of that process.
type oncelogServer struct {
	program    string
	dir        string
	partitions int
	limit      readLimit

	process *os.Process // nil while the server is stopped
	exited  chan struct{}
	url     string
	client  *producer.Client
	oncelogSender
}

type oncelogSender struct{ producer *producer.Producer }

func (s oncelogSender) send(ctx context.Context, key, value []byte, done func(error)) {
	record := producer.Record{Topic: topic, Key: key, Value: value}
	s.producer.SendFunc(ctx, record, func(_ producer.Ack, err error) { done(err) })
}

func (s oncelogSender) flush(ctx context.Context) error { return s.producer.Flush(ctx) }

// abandon closes the producer without waiting for its records.
func (s oncelogSender) abandon(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	_ = s.producer.Close(ctx) // It reports the cancellation.
}

// oncelogCommand prepares a run of the program with an empty environment, so that a variable such as ONCELOG_BUCKET
// cannot connect it to real data.
func oncelogCommand(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = []string{}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// start returns when the server is ready. Its errors go to standard error.
func (s *oncelogServer) start(ctx context.Context) error {
	urlFile := s.dir + ".url"
	if err := os.RemoveAll(urlFile); err != nil {
		return err
	}

	cmd := oncelogCommand(ctx, s.program, "serve", "--data", s.dir, "--listen", "127.0.0.1:0", "--listen-file", urlFile,
		"--log-level", "error", "--log-format", "text")
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	s.process, s.exited = cmd.Process, exited
	go func() {
		_ = cmd.Wait() // A server that fails prints the reason itself.
		close(exited)
	}()
	if err := s.limit.add(s.pid()); err != nil {
		return err
	}

	err := poll(ctx, 5*time.Millisecond, func() (bool, error) {
		select {
		case <-exited:
			return false, fmt.Errorf("%s did not start: %s", s.program, cmd.ProcessState)
		default:
			url, err := os.ReadFile(urlFile)
			s.url = strings.TrimSpace(string(url))
			return s.url != "", ignoreMissing(err)
		}
	})
	if err != nil {
		return err
	}

	if s.producer, err = producer.New(s.url); err != nil {
		return err
	}
	s.client = s.producer.Client()
	return nil
}

// stop gives the server some time to shut down, if any, and then kills it.
func (s *oncelogServer) stop(ctx context.Context, grace time.Duration) {
	if s.process == nil {
		return
	}
	if s.producer != nil {
		s.abandon(ctx)
	}

	// Sending a signal fails only if the process has already exited.
	if grace > 0 {
		_ = s.process.Signal(syscall.SIGTERM)
	}
	select {
	case <-s.exited:
	case <-time.After(grace):
		_ = s.process.Kill()
		<-s.exited
	}
	s.process, s.producer = nil, nil
}

func (s *oncelogServer) pid() int { return s.process.Pid }

func (s *oncelogServer) dataDir() string { return s.dir }

func (s *oncelogServer) create(ctx context.Context, sizes topicSizes) error {
	if err := s.start(ctx); err != nil {
		return err
	}

	config := openapi.TopicConfig{RetentionBytes: &sizes.retention, SegmentBytes: &sizes.segment}
	_, _, err := s.client.PutTopic(ctx, topic, openapi.PutTopicRequest{Partitions: &s.partitions, TopicConfig: config})
	return err
}

// makeCold restarts the server, because its mapping of the data file keeps pages in the cache.
func (s *oncelogServer) makeCold(ctx context.Context) error {
	s.stop(ctx, 10*time.Second)
	if err := dropFromPageCache(s.dir); err != nil {
		return err
	}
	return s.start(ctx)
}

func (s *oncelogServer) describePartitions(ctx context.Context) ([]openapi.Partition, error) {
	var all []openapi.Partition
	for n := range s.partitions {
		partition, err := s.client.Partition(ctx, topic, n)
		if err != nil {
			return nil, err
		}
		all = append(all, partition)
	}
	return all, nil
}

func (s *oncelogServer) count(ctx context.Context) (recordCounts, error) {
	var counts recordCounts
	partitions, err := s.describePartitions(ctx)
	for _, p := range partitions {
		counts.deleted += p.EarliestOffset
		counts.appended += p.NextOffset
	}
	return counts, err
}

func (s *oncelogServer) readAll(ctx context.Context, bytes *atomic.Int64) error {
	return inParallel(ctx, s.partitions, func(ctx context.Context, partition int) error {
		return countBytes(s.client.Scan(ctx, topic, partition, producer.Read{}), bytes)
	})
}

func countBytes(records iter.Seq2[producer.Stored, error], total *atomic.Int64) error {
	var bytes int64
	defer func() { total.Add(bytes) }()

	for record, err := range records {
		if err != nil {
			return err
		}
		bytes += int64(len(record.Value))
	}
	if bytes == 0 {
		return errors.New("a partition has no records")
	}
	return nil
}

func (s *oncelogServer) remove(ctx context.Context) error {
	s.stop(ctx, 0)
	return os.RemoveAll(s.dir)
}
