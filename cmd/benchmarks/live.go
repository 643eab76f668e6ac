package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"regexp"
	"slices"
	"time"
)

// This file compares how long a record takes from its producer to its handler, under steady traffic with keys.
// live_turn.go makes one measurement.

var (
	liveRounds   = flag.Int("live-rounds", 1, "how often each end-to-end latency is measured")
	liveDuration = flag.Duration("live-duration", 3*time.Second, "how long such a measurement takes, after its warm-up")
)

// gatewayWarmUpTurns is how often a gateway's scenario runs for -kafka-warm-up before it is measured. A worker makes
// few transactions a second, so Java needs longer to compile their code than that of appends.
const gatewayWarmUpTurns = 3

// A liveLoad is the traffic of a scenario, and the programs that share its consumer.
// With a bucket, the results of the loads light and slow vary widely, so measure those with -live-rounds 5.
type liveLoad struct {
	name        string
	perSecond   int
	programs    int
	handlerTime time.Duration
}

var (
	steadyLoad      = liveLoad{name: "steady", perSecond: 1000, programs: 1}
	lightLoad       = liveLoad{name: "light", perSecond: 10, programs: 1}
	slowHandlerLoad = liveLoad{name: "slow", perSecond: 200, programs: 4, handlerTime: 10 * time.Millisecond}
	longCallsLoad   = liveLoad{name: "long-calls", perSecond: 50, programs: 1, handlerTime: 300 * time.Millisecond}

	// These loads send one second's records at once (live_burst.go).
	burstLoad    = liveLoad{name: "burst", perSecond: 1000, programs: 1}
	takeoverLoad = liveLoad{name: "takeover", perSecond: 1000, programs: 1}
)

// A liveScenario is one row of the results. Its setup is a key of the map that startSetups returns, and its kind of
// consumer is serial, transform, concurrent or push.
type liveScenario struct {
	language, setup, kind string
	load                  liveLoad
	partitions            int
}

func (s liveScenario) String() string {
	return fmt.Sprintf("live/%s/%s/%s/%s/%d", s.language, s.setup, s.kind, s.load.name, s.partitions)
}

func liveScenarios() (all []liveScenario) {
	for _, language := range languages {
		add := func(setup, kind string, load liveLoad, partitions ...int) {
			for _, count := range partitions {
				all = append(all, liveScenario{language, setup, kind, load, count})
			}
		}

		for _, kind := range []string{"serial", "transform"} {
			add("local", kind, steadyLoad, 1, 8, 32, 256)
			add("bucket", kind, steadyLoad, 1, 256)
		}
		for _, setup := range []string{"local", "bucket"} {
			add(setup, "concurrent", steadyLoad, 1, 256)
			add(setup, "serial", lightLoad, 8)
			add(setup, "serial", slowHandlerLoad, 32)
		}
		add("bucket", "concurrent", longCallsLoad, 1, 256)
		add("bucket", "serial", burstLoad, 256)
		add("bucket", "serial", takeoverLoad, 256)
		if language == "go" {
			add("bucket", "push", steadyLoad, 1, 256)
		}
		for _, kind := range []string{"serial", "transform", "concurrent"} {
			add("gateway", kind, steadyLoad, 256)
		}
	}
	return all
}

// targets returns the names of the targets that the scenario compares.
func (s liveScenario) targets() []string {
	targets := []string{oncelogName, releaseName}

	hasPeer := s.setup == "local" && s.kind == "serial" && s.load == steadyLoad && s.partitions != 8
	if !hasPeer {
		return targets
	}
	if s.language == "go" {
		targets = append(targets, kafkaSyncedName)
	}
	return append(targets, kafkaName)
}

func (s liveScenario) wantedTargets(wanted *regexp.Regexp) []string {
	return slices.DeleteFunc(s.targets(), func(t string) bool { return !wanted.MatchString(s.String() + "/" + t) })
}

func compareLiveScenarios(ctx context.Context, wanted *regexp.Regexp, setups addressesBySetup) error {
	// The gateways of both versions have the same broker. Each kind of consumer makes it run other code.
	warmKinds := map[string]bool{}
	for _, s := range liveScenarios() {
		targets := s.wantedTargets(wanted)
		if s.setup != "gateway" || len(targets) == 0 || warmKinds[s.kind] {
			continue
		}

		for range gatewayWarmUpTurns {
			if err := warmUpBroker(ctx, s, targets[0], setups[s.setup][targets[0]]); err != nil {
				return fmt.Errorf("warm the broker up for %s: %w", s, err)
			}
		}
		warmKinds[s.kind] = true
	}

	return measureLiveScenarios(ctx, liveScenarios(), wanted, setups)
}

// measureLiveScenarios measures one scenario after the other, and prints a table for each kind of figure.
func measureLiveScenarios(
	ctx context.Context, scenarios []liveScenario, wanted *regexp.Regexp, setups addressesBySetup,
) error {
	var rows []string
	all := results{}
	// A run that fails or is interrupted still prints what it has measured.
	defer func() { printLiveTables(all, rows) }()

	warmBrokers := map[string]bool{}
	for _, s := range scenarios {
		targets := s.wantedTargets(wanted)
		rows = append(rows, s.String())

		for range *liveRounds {
			for _, i := range rand.Perm(len(targets)) {
				turn := liveTurn{liveScenario: s, target: targets[i], address: setups[s.setup][targets[i]], warmUp: liveWarmUp}
				if isKafka(turn.target) && !warmBrokers[turn.target] {
					turn.warmUp, warmBrokers[turn.target] = *kafkaWarmUp, true
				}

				figures, err := turn.measure(ctx)
				if err != nil {
					return fmt.Errorf("%s/%s: %w", s, turn.target, err)
				}

				log.Printf("%s/%s: %v", s, turn.target, figures)
				for figure, value := range figures {
					all.add(turn.target, ratesByLoad{s.String() + ", " + figure: value})
				}
			}
		}
	}
	return nil
}

// warmUpBroker runs a scenario through a gateway, so that Java has compiled the broker's code for it. A cold broker
// takes a whole core, and makes the latency many times as long.
func warmUpBroker(ctx context.Context, s liveScenario, target, url string) error {
	turn := liveTurn{liveScenario: s, target: target, address: url, warmUp: *kafkaWarmUp}

	_, err := turn.measure(ctx)
	return err
}

func printLiveTables(all results, scenarios []string) {
	for _, figure := range []string{medianLatency, tailLatency, burstTime, consumerRequests, bucketWrites} {
		var rows []string
		for _, scenario := range scenarios {
			rows = append(rows, scenario+", "+figure)
		}
		all.printTable(rows, releaseName, kafkaName, kafkaSyncedName)
	}
}
