package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	mathrand "math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// This file compares the clients of all three languages, with keyed records in few and in many partitions.

// loadGenerator is the program that runs a client. Its arguments are LIBRARY ADDRESS TOPIC PARTITIONS LOAD. It creates
// the topic, and deletes it at the end of its input. For each line of input, it runs the load for that many seconds,
// and prints a measurement. Its process lives through all rounds, so that the client stays warmed up.
var loadGenerator = clientProgram{goFlag: "-keyed-load", script: "keyed_loads"}

// A measurement is the result of one turn. Only loads that wait for each record have a latency, which is the median.
type measurement struct {
	Rate      float64 `json:"rate"`
	LatencyMs float64 `json:"latencyMs"`
}

// A keyedScenario is one row of the results. Its setup is a key of the map that startSetups returns.
type keyedScenario struct {
	language, setup, load string
	partitions            int
}

func (s keyedScenario) String() string {
	return fmt.Sprintf("%s/%s/%s/%d", s.language, s.setup, s.load, s.partitions)
}

func keyedScenarios() (all []keyedScenario) {
	for _, language := range languages {
		add := func(setup string, loads []string, partitions ...int) {
			for _, load := range loads {
				for _, count := range partitions {
					all = append(all, keyedScenario{language, setup, load, count})
				}
			}
		}

		add("local", []string{"waiting", "bulk"}, 1, 4, 8, 32, 256)
		if language == "go" {
			add("local", []string{"paced-10000"}, 1000)
		}
		add("gateway", []string{"waiting", "bulk"}, 32)
		add("distant", []string{"waiting", "paced-300"}, 32)
		add("bucket", []string{"waiting", "paced-300"}, 32)
		add("local", []string{"reader", "worker"}, 1, 256)
	}
	return all
}

// targets returns the names of the targets that the scenario compares.
func (s keyedScenario) targets() []string {
	hasPeer := s.setup == "local" && s.load != "reader" && s.load != "worker"
	switch {
	case slices.Contains(appendScenarios, s):
		return []string{oncelogName, sendName, releaseName, kafkaSyncedName}
	case !hasPeer || !slices.Contains([]int{1, 32, 256}, s.partitions):
		return []string{oncelogName, releaseName}
	case s.language == "go":
		return []string{oncelogName, releaseName, kafkaName, kafkaSyncedName}
	default:
		return []string{oncelogName, releaseName, kafkaName}
	}
}

// addressesBySetup holds the addresses of servers, by setup and then by target.
type addressesBySetup map[string]map[string]string

// startSetups starts the servers of both versions.
func (s *serverProcesses) startSetups() (addressesBySetup, error) {
	setups := addressesBySetup{
		"local": {kafkaName: *kafka, kafkaSyncedName: *kafkaSynced}, "gateway": {}, "distant": {}, "bucket": {},
	}
	var startErr error
	address := func(srv server, err error) string {
		startErr = errors.Join(startErr, err)
		return srv.address
	}

	programs := map[string]string{oncelogName: *program, releaseName: *releaseServer}
	for target, program := range programs {
		setups["local"][target] = address(s.startOncelog(target, program))
		setups["gateway"][target] = address(s.startOncelog(target+"-gateway", program, "--kafka", *kafka))
		setups["distant"][target] = address(startDistantProxy(s.ctx, setups["local"][target]))
	}

	if err := errors.Join(startErr, s.prepareDistantBucket()); err != nil {
		return nil, err
	}
	for target, program := range programs {
		setups["bucket"][target] = address(s.startOncelogWithBucket(target+"-bucket", program))
	}
	return setups, startErr
}

func compareKeyedScenarios(ctx context.Context, wanted *regexp.Regexp, setups addressesBySetup) error {
	return measureKeyedScenarios(ctx, keyedScenarios(), wanted, setups, releaseName, kafkaName, kafkaSyncedName)
}

// measureKeyedScenarios measures one scenario after the other, and prints a table with a column for each of others.
func measureKeyedScenarios(
	ctx context.Context, scenarios []keyedScenario, wanted *regexp.Regexp, setups addressesBySetup, others ...string,
) error {
	all, rows := results{}, []string{}
	// A run that fails or is interrupted still prints what it has measured.
	defer func() { all.printTable(rows, others...) }()

	for _, s := range scenarios {
		targets := slices.DeleteFunc(s.targets(), func(t string) bool { return !wanted.MatchString(s.String() + "/" + t) })
		if len(targets) == 0 {
			continue
		}

		if err := s.measure(ctx, targets, setups[s.setup], all); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
		for _, target := range targets {
			log.Printf("%s/%s: %.0f", s, target, all[s.String()][target])
		}
		rows = append(rows, s.String(), s.latencyRow())
	}
	return nil
}

func (s keyedScenario) latencyRow() string { return s.String() + ", latency in µs" }

// measure warms up a load generator for each target, and then lets them take turns in random order.
func (s keyedScenario) measure(
	ctx context.Context, targets []string, addresses map[string]string, all results,
) (err error) {
	var generators []clientProcess
	defer func() { err = errors.Join(err, stopClientProcesses(generators)) }()

	for _, target := range targets {
		load := s.load
		if target == sendName {
			load = strings.Replace(load, "append", "send", 1)
		}

		g, err := loadGenerator.start(ctx, s.language, target,
			addresses[target], "t"+rand.Text(), strconv.Itoa(s.partitions), load)
		if err != nil {
			return err
		}
		generators = append(generators, g)

		if _, err := runLoad(g, s.warmUp(target)); err != nil {
			return fmt.Errorf("%s: %w", target, err)
		}
	}

	for range *rounds {
		for _, i := range mathrand.Perm(len(targets)) {
			measured, err := runLoad(generators[i], *loadDuration)
			if err != nil {
				return fmt.Errorf("%s: %w", targets[i], err)
			}

			all.add(targets[i], ratesByLoad{s.String(): measured.Rate})
			if measured.LatencyMs > 0 {
				all.add(targets[i], ratesByLoad{s.latencyRow(): measured.LatencyMs * 1000})
			}
		}
	}
	return nil
}

// warmUp returns how long a target runs before it is measured. A broker needs longest in a language's first scenario,
// because the later ones run much of the same code.
func (s keyedScenario) warmUp(target string) time.Duration {
	switch {
	case !isKafka(target):
		return *loadDuration * 2
	case s.load == "waiting" && s.partitions == 1, s.load == "append-64":
		return *kafkaWarmUp
	default:
		return *kafkaWarmUp / 6
	}
}

func isKafka(target string) bool { return target == kafkaName || target == kafkaSyncedName }

func runLoad(generator clientProcess, duration time.Duration) (measured measurement, err error) {
	syscall.Sync() // otherwise this turn's fsyncs would wait for data that Kafka has left unwritten

	err = generator.request(fmt.Sprint(duration.Seconds()), &measured)
	return measured, err
}
