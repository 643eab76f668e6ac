package jwt

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"strings"

	"github.com/oncelog/oncelog/store"
)

// EndOfName ends a prefix that covers only the topic with exactly that name. Such a prefix is matched like any other,
// against the topic's name followed by this character.
const EndOfName = "$"

var (
	// placeholder includes the dot that must follow a claim. Without it, the prefix of "anna" would also cover the
	// topics of "annabel".
	placeholder = regexp.MustCompile(`\{[^{}]+\}\.`)
	// plainValue matches the values that go into a prefix unchanged. They have no dot, which would reach into another
	// subject's topics. They are also shorter than a hash, so that no subject can pass for one whose value is hashed.
	plainValue = regexp.MustCompile(`^[A-Za-z0-9_-]{1,63}$`)
)

// HasPlaceholder reports whether a topic prefix contains a {CLAIM}, or an attempt at one.
func HasPlaceholder(template string) bool { return strings.ContainsAny(template, "{}") }

// ExamplePrefix returns a topic prefix with a short value in place of each {CLAIM}, or fails if one is malformed.
func ExamplePrefix(template string) (string, error) {
	example := placeholder.ReplaceAllStringFunc(template, func(found string) string {
		if !isClaimName(claimInPlaceholder(found)) {
			return found
		}
		return "x."
	})
	if HasPlaceholder(example) {
		return "", fmt.Errorf("in the topic prefix %q, each {CLAIM} must be a name or a JSON pointer, "+
			"and must be followed by a dot, as in %q", template, "feed.{sub}.")
	}
	return example, nil
}

func claimInPlaceholder(found string) string { return found[len("{") : len(found)-len("}.")] }

// fillPrefixes replaces each {CLAIM} in topic prefixes. If the token lacks one, missing is its name.
func fillPrefixes(templates []string, c claims) (prefixes []string, missing string) {
	for _, template := range templates {
		prefixes = append(prefixes, placeholder.ReplaceAllStringFunc(template, func(found string) string {
			name := claimInPlaceholder(found)
			value := c.text(name)
			if value == "" {
				missing = name
			}
			return valueInPrefix(template, value) + "."
		}))
	}

	if missing != "" {
		return nil, missing
	}
	return prefixes, ""
}

// mayCover reports whether a topic's name begins with a prefix, for some value of each {CLAIM} in it.
func mayCover(template, topic string) bool {
	for {
		text, rest, hasClaim := strings.Cut(template, "{")
		after, ok := strings.CutPrefix(topic, text)
		if !ok || !hasClaim {
			return ok
		}

		_, template, _ = strings.Cut(rest, "}.")
		if _, topic, ok = strings.Cut(after, "."); !ok {
			return false
		}
	}
}

// MayShareTopics reports whether some topic's name can begin with both prefixes, for some value of each {CLAIM}.
func MayShareTopics(a, b string) bool {
	// The name of a claim can contain dots, and that of a topic cannot contain a star.
	a, b = placeholder.ReplaceAllString(a, "*."), placeholder.ReplaceAllString(b, "*.")
	for a != "" && b != "" {
		switch {
		case a[0] == '*' || b[0] == '*':
			if endsBeforeNextDot(a) || endsBeforeNextDot(b) {
				return false
			}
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

// endsBeforeNextDot reports whether the rest of a prefix is the end of one topic's name, and lacks the dot that follows a
// {CLAIM}.
func endsBeforeNextDot(rest string) bool {
	return strings.HasSuffix(rest, EndOfName) && !strings.Contains(rest, ".")
}

// valueInPrefix returns how a claim's value is written in a topic's name. Different values never give the same text.
func valueInPrefix(template, value string) string {
	switch {
	case !plainValue.MatchString(value):
		sum := sha256.Sum256([]byte(value))
		return hex.EncodeToString(sum[:])
	case strings.HasPrefix(template, store.DurablePrefix):
		// The topic of a Durable Stream has this escape for each underscore in the stream's path.
		return strings.ReplaceAll(value, "_", "_5f")
	default:
		return value
	}
}
