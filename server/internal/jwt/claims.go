package jwt

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// claims is the payload of a JWT. Each value stays encoded until it is needed, so a large numeric ID keeps all its
// digits.
type claims map[string]jsontext.Value

// find returns a top-level claim, or the value that a JSON pointer selects. It returns nil if there is none.
func (c claims) find(name string) jsontext.Value {
	if !strings.HasPrefix(name, "/") {
		return c[name]
	}

	steps := slices.Collect(jsontext.Pointer(name).Tokens())
	value := c[steps[0]]
	for _, step := range steps[1:] {
		value = childOf(value, step)
	}
	return value
}

// childOf returns a field of an object or an element of a list, or nil.
func childOf(parent jsontext.Value, step string) jsontext.Value {
	if parent.Kind() == '{' {
		var fields claims
		_ = json.Unmarshal(parent, &fields) // the whole payload has been validated
		return fields[step]
	}

	list := elementsOf(parent)
	if i, err := strconv.ParseUint(step, 10, 31); err == nil && int(i) < len(list) {
		return list[i]
	}
	return nil
}

// elementsOf returns the elements of a list, or nil for any other value.
func elementsOf(value jsontext.Value) (list []jsontext.Value) {
	if value.Kind() == '[' {
		_ = json.Unmarshal(value, &list) // the whole payload has been validated
	}
	return list
}

// textOf returns a string, a number or a boolean as text, and anything else as "".
func textOf(value jsontext.Value) string {
	switch value.Kind() {
	case '"':
		text, _ := jsontext.AppendUnquote(nil, value) // the whole payload has been validated
		return string(text)
	case '0', 't', 'f':
		return string(value)
	default:
		return ""
	}
}

// text returns a claim as text, or "" if it is missing, a list or an object.
func (c claims) text(name string) string { return textOf(c.find(name)) }

// isAbsent reports whether a claim is missing, null or an empty list.
func (c claims) isAbsent(name string) bool {
	value := c.find(name)
	return value == nil || value.Kind() == 'n' || value.Kind() == '[' && len(elementsOf(value)) == 0
}

// has reports whether a claim equals want, or is a list that contains it. want must not be empty.
func (c claims) has(name, want string) bool {
	value := c.find(name)
	switch {
	case value.Kind() == '[':
		return slices.ContainsFunc(elementsOf(value), func(element jsontext.Value) bool { return textOf(element) == want })
	case isScopeClaim(name):
		return slices.Contains(strings.Split(textOf(value), " "), want)
	default:
		return textOf(value) == want
	}
}

// isScopeClaim reports whether a claim holds OAuth scopes, which are a list that is separated by spaces.
func isScopeClaim(name string) bool {
	name = strings.TrimPrefix(name, "/")
	return name == "scope" || name == "scp"
}

// time returns a claim that is a number of seconds since 1970.
func (c claims) time(name string) (_ time.Time, ok bool) {
	// This is in the year 5138. A larger number is most likely in milliseconds, and the token would never expire.
	const maxSeconds = 1e11

	value := c.find(name)
	seconds, err := strconv.ParseFloat(string(value), 64)
	if err != nil || seconds < 0 || seconds > maxSeconds {
		return time.Time{}, false
	}
	return time.Unix(int64(seconds), 0), true
}
