package access

import (
	"slices"
	"strings"
)

// A Permission says what a caller may do in some topics.
type Permission struct {
	Scopes Scope
	// Name is a topic's whole name if IsOneTopic is set, and otherwise a prefix. The empty prefix covers all topics.
	Name       string
	IsOneTopic bool
}

// Permissions lists everything that the caller may do.
func (c *Caller) Permissions() []Permission {
	all := make([]Permission, len(c.permissions))
	for i, p := range c.permissions {
		all[i].Scopes = p.scopes
		all[i].Name, all[i].IsOneTopic = strings.CutSuffix(p.prefix, EndOfName)
	}
	return all
}

// CoveredPrefixes returns the prefixes under which a search finds all of the caller's topics. Other topics may begin with
// them too, so check each with [Caller.Covers]. The prefixes are sorted, and no topic matches more than one. A caller
// that covers all topics has only the empty prefix.
func (c *Caller) CoveredPrefixes() []string {
	all := make([]string, len(c.permissions))
	for i, p := range c.permissions {
		all[i] = strings.TrimSuffix(p.prefix, EndOfName)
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
