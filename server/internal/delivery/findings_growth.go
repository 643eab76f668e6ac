package delivery

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/status"
	"github.com/oncelog/oncelog/store"
)

// A topic can have a thousand partitions that wait, so a finding names only some.
const (
	maxNamedWaits             = 4 // each is a sentence
	maxNamedWaitingPartitions = 5 // in one sentence
)

// hasGrowthWait reports whether one of a consumer's added partitions waits for an older one.
func hasGrowthWait(c *store.Consumer) bool {
	return slices.ContainsFunc(c.Partitions, func(p store.ConsumerPosition) bool { return !p.WaitsFor.IsZero() })
}

// explainGrowthWait adds to a consumer's finding which added partitions wait for which older ones. Each stuck partition
// has a finding of its own, which names only those that wait for it.
func explainGrowthWait(c *store.Consumer, f *openapi.Finding) {
	waiting := map[store.GrowthWait][]string{}
	for i := range c.Partitions {
		wait := c.Partitions[i].WaitsFor
		isForAnotherFinding := f.Code == status.CodeConsumerStuck && *f.Partition != wait.Parent
		if !wait.IsZero() && !isForAnotherFinding {
			waiting[wait] = append(waiting[wait], strconv.Itoa(c.Partitions[i].Partition))
		}
	}
	if len(waiting) == 0 {
		return
	}

	// The waits for the finding's own partition come first, so that they are never among the unnamed ones.
	rank := func(w store.GrowthWait) int {
		if f.Partition != nil && *f.Partition == w.Parent {
			return -1
		}
		return w.Parent
	}
	waits := slices.SortedFunc(maps.Keys(waiting), func(a, b store.GrowthWait) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Before, b.Before))
	})

	f.Sentence += " To keep each key in order, the added " + describeGrowthWait(waiting[waits[0]], waits[0])
	for _, wait := range waits[1:min(len(waits), maxNamedWaits)] {
		f.Sentence += " The added " + describeGrowthWait(waiting[wait], wait)
	}
	if len(waits) > maxNamedWaits {
		f.Sentence += fmt.Sprintf(" To see the other partitions that wait, run %s.",
			status.Command("consumers show", "", c.Topic, c.Name))
	}
}

// describeGrowthWait returns the end of a sentence that names the partitions which have one wait.
func describeGrowthWait(waiting []string, wait store.GrowthWait) string {
	if unnamed := len(waiting) - maxNamedWaitingPartitions; unnamed > 1 {
		waiting = append(waiting[:maxNamedWaitingPartitions], fmt.Sprintf("%d more", unnamed))
	}

	subject := "partition " + waiting[0] + " waits"
	if last := len(waiting) - 1; last > 0 {
		subject = "partitions " + strings.Join(waiting[:last], ", ") + " and " + waiting[last] + " wait"
	}
	return fmt.Sprintf("%s until partition %d reaches offset %d.", subject, wait.Parent, wait.Before)
}
