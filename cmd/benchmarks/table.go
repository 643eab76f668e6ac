package main

import (
	"fmt"
	"slices"
	"strings"
)

// These are the names of the targets, which label the columns of the result tables.
const (
	oncelogName     = "oncelog"
	releaseName     = "release"
	singleName      = "single"
	kafkaSyncedName = "kafka-synced"
	kafkaName       = "kafka"
	redisName       = "redis"
	rustName        = "rust"
	minimalName     = "minimal"
)

// results holds one rate for each round, keyed by workload and then by target.
type results map[string]map[string][]float64

func (r results) add(target string, measured ratesByLoad) {
	for load, rate := range measured {
		if r[load] == nil {
			r[load] = map[string][]float64{}
		}
		r[load][target] = append(r[load][target], rate)
	}
}

// printTable prints the median rates of oncelog and of the other targets as a Markdown table. After each other
// target's rate come the ratio of oncelog's median to that rate, and the range of the ratios within one round.
func (r results) printTable(loads []string, others ...string) {
	fmt.Printf("\n| Load | %s | %s |\n|---|---%s|\n",
		oncelogName, strings.Join(others, " | "), strings.Repeat("|---", len(others)))
	for _, load := range loads {
		own := r[load][oncelogName]
		if len(own) == 0 {
			continue
		}

		fmt.Printf("| %s | %.0f |", load, median(own))
		for _, name := range others {
			if rates := r[load][name]; len(rates) > 0 {
				var ratios []float64
				for round, rate := range rates {
					ratios = append(ratios, own[round]/rate)
				}
				fmt.Printf(" %.0f; %.2f × (%.2f to %.2f)",
					median(rates), median(own)/median(rates), slices.Min(ratios), slices.Max(ratios))
			}
			fmt.Print(" |")
		}
		fmt.Println()
	}
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
