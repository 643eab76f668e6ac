package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/server/access"
)

// warnOfUncheckedRecordKeys warns if a grant without --record-key lets users write under any key to the topics of a
// grant with that flag, and created is one of the two. The flag is easily forgotten when a signing key is replaced.
func warnOfUncheckedRecordKeys(std *cli.Stdio, file access.File, created *access.Grant) {
	grants, err := file.Grants()
	if err != nil {
		fmt.Fprintf(std.Err, "warning: the grant was created, but could not be compared with the others: %v\n", err)
		return
	}

	checked, unchecked := writingJWTGrants(grants, created)
	for _, lax := range unchecked {
		i := slices.IndexFunc(checked, func(strict *access.Grant) bool {
			isNewPair := lax.ID == created.ID || strict.ID == created.ID
			return isNewPair && bypassesRecordKey(lax, strict, checked)
		})
		if i < 0 {
			continue
		}

		remedy := "has that flag too"
		if !isGrantForSubjects(lax) {
			remedy = "has a --require that only your service meets"
		}
		fmt.Fprintf(std.Err, "warning: the grant %s has --record-key %s, but the grant %s has none, and may let users "+
			"write to the same topics under anybody's key. Replace %[3]s with a grant that %s.\n",
			checked[i].ID, cli.ShellQuote(checked[i].JWT.RecordKey), lax.ID, remedy)
	}
}

// writingJWTGrants returns the grants that let JWTs append, with and without a record key. It leaves out those that
// expired before newest was created.
func writingJWTGrants(grants []access.Grant, newest *access.Grant) (checked, unchecked []*access.Grant) {
	for i := range grants {
		g := &grants[i]
		scopes, _ := access.ParseScopes(g.Scopes) // they were validated when the file was read
		hasExpired := !g.ExpiresAt.IsZero() && !g.ExpiresAt.After(newest.CreatedAt)

		switch {
		case g.JWT == nil || scopes&access.Produce == 0 || hasExpired:
		case g.JWT.RecordKey != "":
			checked = append(checked, g)
		default:
			unchecked = append(unchecked, g)
		}
	}
	return checked, unchecked
}

// isGrantForSubjects reports whether a grant for JWTs was created without --name, which cannot have this prefix.
func isGrantForSubjects(g *access.Grant) bool { return strings.HasPrefix(g.Name, "jwt:") }

// bypassesRecordKey reports whether lax may let a user write under any key to one of the topics of strict. checked are
// all grants with a record key. See [access.Caller.MayUseRecordKeys] for the server's rule.
func bypassesRecordKey(lax, strict *access.Grant, checked []*access.Grant) bool {
	// A service is meant to write any key. But a named grant that accepts all users turns each of them into that service.
	// Other signing keys do not set a service apart, because they may be the users' next ones.
	isService := !isGrantForSubjects(lax)
	if isService && !acceptsAllClaimsOf(lax.JWT, strict.JWT) {
		return false
	}

	// The server checks a subject's keys under the prefixes of each grant with a record key that accepts its JWT too.
	// That ends when such a grant expires.
	var guarded []string
	for _, g := range checked {
		if !isService && acceptsAllSubjectsOf(g.JWT, lax.JWT) && lastsAsLongAs(g, lax) {
			guarded = append(guarded, prefixesOrAll(g)...)
		}
	}

	for _, laxPrefix := range prefixesOrAll(lax) {
		for _, strictPrefix := range prefixesOrAll(strict) {
			// A guard with a {CLAIM} covers only the user's own part of strict's topics, and lax may reach further.
			coversSharedTopics := func(guard string) bool {
				return strings.HasPrefix(laxPrefix, guard) ||
					strings.HasPrefix(strictPrefix, guard) && !claimInPrefix.MatchString(guard)
			}
			if mayShareTopics(laxPrefix, strictPrefix) && !slices.ContainsFunc(guarded, coversSharedTopics) {
				return true
			}
		}
	}
	return false
}

// lastsAsLongAs reports whether g is valid until other expires.
func lastsAsLongAs(g, other *access.Grant) bool {
	return g.ExpiresAt.IsZero() || !other.ExpiresAt.IsZero() && !g.ExpiresAt.Before(other.ExpiresAt)
}

// acceptsAllClaimsOf is like acceptsAllSubjectsOf, but ignores which keys may sign the JWTs.
func acceptsAllClaimsOf(wide, narrow *access.JWT) bool {
	if wide.Issuer != narrow.Issuer || wide.Audience != narrow.Audience {
		return false
	}

	isFurtherCondition := func(c string) bool { return c != "sub=*" && !slices.Contains(narrow.Require, c) }
	return !slices.ContainsFunc(wide.Require, isFurtherCondition)
}

// acceptsAllSubjectsOf reports whether wide is sure to accept each JWT with a subject that narrow accepts.
func acceptsAllSubjectsOf(wide, narrow *access.JWT) bool {
	if !acceptsAllClaimsOf(wide, narrow) {
		return false
	}

	if fetchesKeys := len(narrow.Keys) == 0; fetchesKeys {
		return len(wide.Keys) == 0 && wide.KeysURL == narrow.KeysURL
	}
	return !slices.ContainsFunc(narrow.Keys, func(key access.PublicKey) bool { return !slices.Contains(wide.Keys, key) })
}

// prefixesOrAll returns a grant's topic prefixes, or the empty prefix if it applies to all topics.
func prefixesOrAll(g *access.Grant) []string {
	if len(g.TopicPrefixes) == 0 {
		return []string{""}
	}
	return g.TopicPrefixes
}

var claimInPrefix = regexp.MustCompile(`\{[^{}]+\}`)

// mayShareTopics reports whether some topic's name can begin with both prefixes. A {CLAIM} stands for any text up to
// the next dot.
func mayShareTopics(a, b string) bool {
	// The name of a claim can contain dots, and that of a topic cannot contain a star.
	a, b = claimInPrefix.ReplaceAllString(a, "*"), claimInPrefix.ReplaceAllString(b, "*")
	for a != "" && b != "" {
		switch {
		case a[0] == '*' || b[0] == '*':
			_, a, _ = strings.Cut(a, ".")
			_, b, _ = strings.Cut(b, ".")
		case a[0] == b[0]:
			a, b = a[1:], b[1:]
		default:
			return false
		}
	}
	return true
}
