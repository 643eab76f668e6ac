package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file times what an operator does with a whole topic or store, such as a copy or a backup. Each operation is
// compared with a baseline, which moves the same data with simpler tools.

var operationSizes = flag.String("records", "100000,1000000", "with -operations, the sizes of the topic, in records")

const baselineName = "baseline"

// A step is a part of an [operationTurn].
type step func(context.Context, *operationTurn) error

// An operation is a command or a route to time.
type operation struct {
	name    string
	fixture fixture
	prepare step // nil if there is nothing to prepare; not timed

	run      step
	baseline step
	check    step // fails if run has left work undone; nil if run can tell that itself; not timed
}

// These steps are shared by several operations. [script] describes their variables.
var (
	createTargetTopic = script(`oncelog topic create events --partitions $PARTITIONS --url $TARGET`)
	copyThroughPipe   = script(`oncelog consume events -o json | oncelog produce events --input json --url $TARGET`)
	checkTargetTopic  = script(`test $(oncelog consume events --url $TARGET | wc -l) = $RECORDS`)
	backUp            = script(`oncelog backup backup.db`)
)

var operations = []operation{
	{
		name:     "push",
		fixture:  storedEvents,
		run:      pushToReceiver,
		baseline: postToReceiver,
	},
	{
		name:    "webhooks",
		fixture: storedEvents,
		prepare: script(`oncelog topic create events --partitions $PARTITIONS --url $TARGET
			oncelog source set events --preset standard --secret-file secret --key-from body:/customer/id --url $TARGET`),
		run:      sendSignedWebhooks,
		baseline: sendPlainAppends,
		check:    checkTargetTopic,
	},
	{
		name:     "copy",
		fixture:  storedEvents,
		prepare:  createTargetTopic,
		run:      script(`oncelog copy $ONCELOG_URL $TARGET events`),
		baseline: copyThroughPipe,
		check:    checkTargetTopic,
	},
	{
		name:     "relay",
		fixture:  storedEvents,
		prepare:  createTargetTopic,
		run:      relayUntilCaughtUp,
		baseline: copyThroughPipe,
		check:    checkTargetTopic,
	},
	{
		name:     "export",
		fixture:  storedEvents,
		run:      script(`curl -fsS -o events.csv $ONCELOG_URL/topics/events/export.csv`),
		baseline: script(`oncelog consume events -o json >events.json`),
		check:    script(`test $(wc -l <events.csv) = $((RECORDS + 1))`),
	},
	{
		name:     "erase",
		fixture:  storedEvents,
		run:      script(`oncelog erase --contains $EMAIL --yes`),
		baseline: script(`oncelog consume events | grep -ciF $EMAIL`),
		check:    script(`oncelog consume events >events.json; ! grep -F $EMAIL events.json`),
	},
	{
		name:     "retry",
		fixture:  storedDeadLetters,
		prepare:  script(`oncelog topic create retry --partitions $PARTITIONS`),
		run:      script(`oncelog dead-letters retry events billing --to retry --all`),
		baseline: script(`oncelog consume failed -o json | oncelog produce retry --input json`),
		check:    script(`test $(oncelog consume retry | wc -l) = $(oncelog consume failed | wc -l)`),
	},
	{
		name:     "backup",
		fixture:  storedEvents,
		run:      backUp,
		baseline: script(`cp --reflink=never source/oncelog.db copy.db; sync copy.db`),
	},
	{
		name:     "restore",
		fixture:  storedEvents,
		prepare:  backUp,
		run:      script(`oncelog restore backup.db restored`),
		baseline: script(`cp --reflink=never backup.db copy.db; sync copy.db`),
	},
	{
		name:     "verify",
		fixture:  storedEvents,
		run:      script(`oncelog verify`),
		baseline: script(`oncelog consume events >/dev/null`),
	},
}

// A cost is what one turn took. The processor time is that of all its processes.
type cost struct{ elapsed, processor time.Duration }

// compareOperations times each operation with each size, and prints a table.
func compareOperations(ctx context.Context, wanted *regexp.Regexp) error {
	targets := []string{oncelogName, baselineName}
	if *releaseServer != "" {
		targets = append(targets, releaseName)
	}
	table := fmt.Sprintf("| Seconds (of processor time) | Records | %s |\n|---|--:|%s\n",
		strings.Join(targets, " | "), strings.Repeat("--:|", len(targets)))

	for size := range strings.SplitSeq(*operationSizes, ",") {
		records, err := strconv.Atoi(size)
		if err != nil || records <= 0 {
			return fmt.Errorf("-records must be positive numbers with commas between them, not %q", *operationSizes)
		}

		for _, op := range operations {
			costs, err := op.measureRounds(ctx, records, targets, wanted)
			if err != nil {
				return err
			}
			if len(costs) == 0 {
				continue
			}

			table += fmt.Sprintf("| %s | %d |", op.name, records)
			for _, target := range targets {
				table += " " + formatMedianCost(costs[target]) + " |"
			}
			table += "\n"
		}
	}

	fmt.Print("\n", table)
	return nil
}

// measureRounds gives each target a turn in each round, in random order, and returns the costs by target.
func (op operation) measureRounds(
	ctx context.Context, records int, targets []string, wanted *regexp.Regexp,
) (map[string][]cost, error) {
	costs := map[string][]cost{}
	for round := range *rounds {
		for _, i := range rand.Perm(len(targets)) {
			target := targets[i]
			name := op.name + "/" + target
			if !wanted.MatchString(name) {
				continue
			}

			c, err := op.measureTurn(ctx, records, target)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			log.Printf("round %d, %d records, %s: %s", round+1, records, name, formatMedianCost([]cost{c}))
			costs[target] = append(costs[target], c)
		}
	}
	return costs, nil
}

func formatMedianCost(costs []cost) string {
	if len(costs) == 0 {
		return ""
	}

	sorted := slices.SortedFunc(slices.Values(costs), func(a, b cost) int { return cmp.Compare(a.elapsed, b.elapsed) })
	middle := sorted[len(sorted)/2]
	return fmt.Sprintf("%.2f (%.2f)", middle.elapsed.Seconds(), middle.processor.Seconds())
}
