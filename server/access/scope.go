package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/server/internal/jwt"
)

// Scope is a bit set of permissions.
type Scope uint8

// These are the scopes that a grant can give. Admin includes all others.
const (
	// Produce allows allocating producer IDs and appending records.
	Produce Scope = 1 << iota
	// Consume allows reading records and the state of topics, partitions, producers and snapshots. It also allows
	// working as a consumer.
	Consume
	// Inspect allows the same reads as Consume, and shows all consumers, their dead letters and the findings. It allows
	// no change.
	Inspect
	adminOnly
	// Admin allows everything that the other scopes do, as well as changing topics, trimming, expiring
	// producers, and creating and deleting snapshots.
	Admin = Produce | Consume | Inspect | adminOnly
)

// Read has the scopes of which a request that only reads needs one. A request that changes a consumer needs [Consume].
const Read = Consume | Inspect

func (s Scope) includesOneOf(need Scope) bool {
	if need&adminOnly != 0 {
		// Admin includes the bits of the other scopes, but having one of those must not satisfy a check for Admin.
		need = adminOnly
	}
	return s&need != 0
}

var scopesByName = map[string]Scope{"produce": Produce, "consume": Consume, "inspect": Inspect, "admin": Admin}

// ParseScopes returns the set of the scopes in a list such as [Grant.Scopes], whatever their prefixes.
func ParseScopes(texts []string) (all Scope, err error) {
	for _, text := range texts {
		switch name, prefix, hasPrefix := strings.Cut(text, ":"); {
		case scopesByName[name] == 0:
			return 0, fmt.Errorf("%q is not a scope; the scopes are produce, consume, inspect and admin, and each can "+
				"have one topic or prefix, as in consume:orders,consume:payments", name)
		case hasPrefix && (prefix == "" || prefix == anyRest || prefix == EndOfName):
			// An unset shell variable must not give access to all topics.
			return 0, fmt.Errorf("%q has no topic or prefix after its colon", text)
		default:
			all |= scopesByName[name]
		}
	}
	return all, nil
}

// Names lists the scopes in s. If s includes admin, the list is just "admin".
func (s Scope) Names() []string {
	if s&adminOnly != 0 {
		return []string{"admin"}
	}

	names := []string{}
	if s&Produce != 0 {
		names = append(names, "produce")
	}
	if s&Consume != 0 {
		names = append(names, "consume")
	}
	if s&Inspect != 0 {
		names = append(names, "inspect")
	}
	return names
}

// String returns the names of the scopes in s, separated by commas.
func (s Scope) String() string { return strings.Join(s.Names(), ",") }

// EndOfName ends a prefix that covers only the topic with exactly that name, as in "consume:payments$". No topic's name
// has this character.
const EndOfName = jwt.EndOfName

// A permission gives scopes for the topics whose names begin with a prefix. The empty prefix covers all topics.
type permission struct {
	scopes Scope
	prefix string // may end with EndOfName
}

func (p permission) covers(topic string) bool {
	if name, isOneTopic := strings.CutSuffix(p.prefix, EndOfName); isOneTopic {
		return topic == name
	}
	return strings.HasPrefix(topic, p.prefix)
}

// permissions are everything that a caller may do. Each counts alone, because the scopes of one must never apply to
// the topics of another.
type permissions []permission

// allow reports whether a permission has one of the scopes in need for the topic.
func (all permissions) allow(need Scope, topic string) bool {
	return slices.ContainsFunc(all, func(p permission) bool {
		return p.scopes.includesOneOf(need) && p.covers(topic)
	})
}

// scopes returns the scopes that the permissions give for some topic or other.
func (all permissions) scopes() (union Scope) {
	for _, p := range all {
		union |= p.scopes
	}
	return union
}

// permissions returns what a valid grant allows. A {CLAIM} stays in its prefix.
func (g *Grant) permissions() permissions {
	var shared Scope // those without a prefix of their own
	var all permissions
	for _, text := range g.Scopes {
		if name, prefix, hasPrefix := strings.Cut(text, ":"); hasPrefix {
			all = append(all, permission{scopesByName[name], prefix})
		} else {
			shared |= scopesByName[name]
		}
	}

	if shared != 0 && len(g.TopicPrefixes) == 0 {
		return append(all, permission{scopes: shared})
	}
	for _, prefix := range g.TopicPrefixes {
		all = append(all, permission{shared, prefix})
	}
	return all
}

// AllPrefixes returns the prefixes of the grant's scopes, followed by its TopicPrefixes. Some may end with
// [EndOfName].
func (g *Grant) AllPrefixes() (prefixes []string) {
	for _, p := range g.permissions() {
		if p.prefix != "" {
			prefixes = append(prefixes, p.prefix)
		}
	}
	return prefixes
}

// permissionsWithClaims returns what a grant allows one JWT, given [Grant.AllPrefixes] with the token's claims filled in.
func (g *Grant) permissionsWithClaims(prefixes []string) permissions {
	all := g.permissions()
	for i, prefix := range prefixes { // the permission for all topics, if there is one, comes after these
		all[i].prefix = prefix
	}
	return all
}

// producePrefixes returns the prefixes of the topics to which the grant allows appends. The empty one covers all topics.
func (g *Grant) producePrefixes() (prefixes []string) {
	for _, p := range g.permissions() {
		if p.scopes.includesOneOf(Produce) {
			prefixes = append(prefixes, p.prefix)
		}
	}
	return prefixes
}
