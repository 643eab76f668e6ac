package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"regexp"
	"slices"
)

// This file compares gateways on topics with many partitions. Their broker is behind a kafkaProxy.

var kafkaProxyAddress = flag.String("kafka-proxy", "", "with -wide, the address that the broker of -kafka advertises")

// compareGatewaysOnWideTopics measures senders, a reader that follows a whole topic, and the cost of reading a backlog.
func compareGatewaysOnWideTopics(ctx context.Context, wanted *regexp.Regexp) error {
	running := newServerProcesses(ctx, *dir)
	defer running.stop()

	proxy, err := startKafkaProxy(running.ctx, *kafkaProxyAddress, *kafka)
	if err != nil {
		return err
	}
	urls, errGateways := running.startGatewayOfEachRelease(*kafkaProxyAddress)
	single, errSingle := running.startOncelog(singleName, *program)
	if err := errors.Join(errGateways, errSingle); err != nil {
		return err
	}
	urls[singleName] = single.address

	writesAndReads := liveScenario{"go", "gateway", "reader", steadyLoad, widePartitions}
	if err := warmUpBroker(ctx, writesAndReads, oncelogName, urls[oncelogName]); err != nil {
		return err
	}

	all := results{}
	// A run that fails or is interrupted still prints what it has measured.
	defer func() { all.printTable(slices.Sorted(maps.Keys(all)), releaseName, singleName) }()

	for _, language := range languages {
		s := keyedScenario{language, "gateway", "waiting", widePartitions}
		if !wanted.MatchString(s.String()) {
			continue
		}
		if err := s.measure(ctx, []string{oncelogName, releaseName, singleName}, urls, all); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
	}

	var readers []liveScenario
	for _, partitions := range []int{1, 32, 256} {
		readers = append(readers, liveScenario{"go", "gateway", "reader", steadyLoad, partitions})
	}
	if err := measureLiveScenarios(ctx, readers, wanted, addressesBySetup{"gateway": urls}); err != nil {
		return err
	}

	return measureBacklogReads(ctx, wanted, urls, proxy, all)
}

// startGatewayOfEachRelease returns the gateways' URLs by target.
func (s *serverProcesses) startGatewayOfEachRelease(brokers string) (map[string]string, error) {
	current, errCurrent := s.startOncelog(oncelogName, *program, "--kafka", brokers)
	previous, errPrevious := s.startOncelog(releaseName, *releaseServer, "--kafka", brokers)

	urls := map[string]string{oncelogName: current.address, releaseName: previous.address}
	return urls, errors.Join(errCurrent, errPrevious)
}
