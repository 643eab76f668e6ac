package access

import (
	"slices"
	"strings"
)

// CoveredPrefixes returns the prefixes of the topics for which [Caller.Covers] is true. They are sorted, and no topic
// matches more than one. A caller that covers all topics has only the empty prefix.
func (c *Caller) CoveredPrefixes() []string {
	all := make([]string, len(c.permissions))
	for i, p := range c.permissions {
		all[i] = p.prefix
	}

	slices.Sort(all)
	var disjoint []string
	for _, prefix := range all {
		if len(disjoint) == 0 || !strings.HasPrefix(prefix, disjoint[len(disjoint)-1]) {
			disjoint = append(disjoint, prefix)
		}
	}
	return disjoint
}
