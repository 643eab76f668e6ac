package main

import (
	"context"
	"errors"
	"flag"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/producer"
)

// This file measures how much a dead broker delays the partitions that have no replica on it. Their batches share
// requests to the gateway with those of the other partitions.

var firstBrokerPID = flag.Int("first-broker-pid", 0, "with -outage, the process of broker 0, which is killed")

const (
	outagePartitions   = 64
	outageSendInterval = 250 * time.Millisecond // each partition gets a record this often
	outageDuration     = 10 * time.Second
)

// compareGatewaysInOutage sends through both gateways at once, so that they meet the same outage.
func compareGatewaysInOutage(ctx context.Context) error {
	const row = "Slowest acknowledgement in a healthy partition, ms"
	if *firstBrokerPID <= 0 {
		return errors.New("-outage needs -first-broker-pid")
	}

	running := newServerProcesses(ctx, *dir)
	defer running.stop()
	urls, err := running.startGatewayOfEachRelease(*kafka)
	if err != nil {
		return err
	}
	partitions, err := createTopicWithTwoReplicas(ctx)
	if err != nil {
		return err
	}

	var group errgroup.Group
	killTime, senders := time.Now().Add(*kafkaWarmUp), map[string]*outageSender{}
	for target, url := range urls {
		sender := &outageSender{partitions: partitions, killTime: killTime}
		senders[target] = sender
		group.Go(func() error { return sender.run(ctx, url) })
	}

	time.Sleep(time.Until(killTime))
	if err := errors.Join(syscall.Kill(*firstBrokerPID, syscall.SIGKILL), group.Wait()); err != nil {
		return err
	}

	all := results{}
	for target, sender := range senders {
		all.add(target, ratesByLoad{row: sender.slowestMs})
	}
	all.printTable([]string{row}, releaseName)
	return nil
}

// createTopicWithTwoReplicas leaves a third of the partitions without a replica on any given one of three brokers.
func createTopicWithTwoReplicas(ctx context.Context) (kadm.PartitionDetails, error) {
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(strings.Split(*kafka, ",")...))
	if err != nil {
		return nil, err
	}
	defer admin.Close()

	settings := map[string]*string{"min.insync.replicas": new("1")}
	if _, err := admin.CreateTopic(ctx, outagePartitions, 2, settings, topic); err != nil {
		return nil, err
	}
	time.Sleep(3 * time.Second) // the brokers learn of a new topic in the background

	topics, err := admin.ListTopics(ctx, topic)
	return topics[topic].Partitions, errors.Join(err, topics.Error())
}

// An outageSender sends to all partitions from before the kill until the cluster has recovered.
type outageSender struct {
	partitions kadm.PartitionDetails
	killTime   time.Time

	mu        sync.Mutex
	slowestMs float64 // of the acknowledgements in healthy partitions after the kill
	failure   error
}

func (s *outageSender) run(ctx context.Context, url string) error {
	p, err := producer.New(url)
	if err != nil {
		return err
	}

	value := generateJSONValues(smallBytes)[0]
	for ; time.Since(s.killTime) < outageDuration; time.Sleep(outageSendInterval) {
		for number, partition := range s.partitions {
			sent, record := time.Now(), producer.Record{Topic: topic, Partition: new(int(number)), Value: value}
			p.SendFunc(ctx, record, func(_ producer.Ack, err error) { s.recordOutcome(partition, sent, err) })
		}
	}

	if err := p.Close(ctx); err != nil {
		return err
	}
	return s.failure
}

func (s *outageSender) recordOutcome(partition kadm.PartitionDetail, sent time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if err != nil {
		s.failure = err
	}

	isHealthy := !slices.Contains(partition.Replicas, 0)
	if isHealthy && time.Now().After(s.killTime) {
		s.slowestMs = max(s.slowestMs, millisecondsSince(sent))
	}
}
