package main

import (
	"fmt"
	"slices"
	"strings"
)

// A target bounds oncelog's figure. The zero value stands for a figure that is only informative.
type target struct {
	bound     float64
	isMaximum bool
	reference string // the server whose figure the bound is a multiple of; empty if the bound is absolute
}

func atLeast(bound float64, reference string) target { return target{bound, false, reference} }

func atMost(bound float64, reference string) target { return target{bound, true, reference} }

// A table has its rows in the order in which they were first measured.
type table struct{ rows []row }

type row struct {
	label  string
	goal   target
	values map[string][]float64 // for each server, one value per round
}

func (t *table) add(label, server string, value float64, goal target) {
	i := slices.IndexFunc(t.rows, func(r row) bool { return r.label == label })
	if i < 0 {
		i = len(t.rows)
		t.rows = append(t.rows, row{label, goal, map[string][]float64{}})
	}
	t.rows[i].values[server] = append(t.rows[i].values[server], value)
}

// print prints the medians as a Markdown table.
func (t *table) print(servers []string) {
	printLine("\n| Load | %s | Ratio | Target |", strings.Join(servers, " | "))
	printLine("|---|%s---|---|", strings.Repeat("--:|", len(servers)))
	for _, r := range t.rows {
		cells := make([]string, len(servers))
		for i, server := range servers {
			if values := r.values[server]; len(values) > 0 {
				cells[i] = formatValue(median(values))
			}
		}
		ratio, verdict := r.judge()
		printLine("| %s | %s | %s | %s |", r.label, strings.Join(cells, " | "), ratio, verdict)
	}
}

// judge returns the last two cells of the row.
func (r row) judge() (ratio, verdict string) {
	if r.goal == (target{}) {
		return "", ""
	}
	own, other := r.values[oncelogName], r.values[r.goal.reference]
	isRelative := r.goal.reference != ""
	if len(own) == 0 || isRelative && len(other) == 0 {
		return "", "not checked"
	}

	value := median(own)
	if isRelative {
		value /= median(other)
		ratio = fmt.Sprintf("%.2f × %s%s", value, r.goal.reference, rangeOfRatios(own, other))
	}

	relation, isMet := "at least", value >= r.goal.bound
	if r.goal.isMaximum {
		relation, isMet = "at most", value <= r.goal.bound
	}
	if !isMet {
		return ratio, fmt.Sprintf("%s %.2f: MISSED", relation, r.goal.bound)
	}
	return ratio, fmt.Sprintf("%s %.2f: met", relation, r.goal.bound)
}

// rangeOfRatios shows how much the rounds differed, if there were several.
func rangeOfRatios(own, other []float64) string {
	var ratios []float64
	for round := range min(len(own), len(other)) {
		ratios = append(ratios, own[round]/other[round])
	}
	if len(ratios) < 2 {
		return ""
	}
	return fmt.Sprintf(" (%.2f to %.2f)", slices.Min(ratios), slices.Max(ratios))
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

func formatValue(value float64) string {
	if value >= 100 {
		return fmt.Sprintf("%.0f", value)
	}
	return fmt.Sprintf("%.3g", value)
}
