package delivery

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
)

// maxNamedWaitingPartitions limits the list in a sentence, because a partition can have been split into a thousand.
const maxNamedWaitingPartitions = 5

// hasGrowthWait reports whether one of a consumer's added partitions waits for an older one.
func hasGrowthWait(c *store.Consumer) bool {
	return slices.ContainsFunc(c.Partitions, func(p store.ConsumerPosition) bool { return !p.WaitsFor.IsZero() })
}

// explainGrowthWait adds to a consumer's finding which added partitions wait for an older one. A finding about one
// partition names only those that wait for it.
func explainGrowthWait(c *store.Consumer, f *openapi.Finding) {
	first := slices.IndexFunc(c.Partitions, func(p store.ConsumerPosition) bool {
		return !p.WaitsFor.IsZero() && (f.Partition == nil || *f.Partition == p.WaitsFor.Parent)
	})
	if first >= 0 {
		f.Sentence += " " + describeGrowthWait(c, c.Partitions[first].WaitsFor)
	}
}

// describeGrowthWait returns a sentence that names the partitions which have this wait.
func describeGrowthWait(c *store.Consumer, wait store.GrowthWait) string {
	var waiting []string
	for i := range c.Partitions {
		if c.Partitions[i].WaitsFor == wait {
			waiting = append(waiting, strconv.Itoa(c.Partitions[i].Partition))
		}
	}

	if unnamed := len(waiting) - maxNamedWaitingPartitions; unnamed > 1 {
		waiting = append(waiting[:maxNamedWaitingPartitions], fmt.Sprintf("%d more", unnamed))
	}

	subject := "partition " + waiting[0] + " waits"
	if last := len(waiting) - 1; last > 0 {
		subject = "partitions " + strings.Join(waiting[:last], ", ") + " and " + waiting[last] + " wait"
	}
	return fmt.Sprintf("To keep each key in order, the added %s until partition %d reaches offset %d.",
		subject, wait.Parent, wait.Before)
}
