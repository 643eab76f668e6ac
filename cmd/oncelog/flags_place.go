package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/go-json-experiment/json/jsontext"
)

// This file checks the flags that say where in a record or a request a text is. The server checks them too, but it
// knows nothing of flags, and does not quote a place, because that may be a search text by mistake.

// The forms of places, as errors name them.
const (
	keyPlace        = "key"
	headerPlace     = "header:NAME"
	bodyPlace       = "body:/POINTER"
	formPlace       = "form:FIELD"
	digestPlace     = "digest"
	eachPlace       = "each:/POINTER"
	eachDigestPlace = "each:digest"
	partPlace       = "part:NAME"
)

// checkPlace fails unless a place has one of the forms. The error names the flag and the mistake.
func checkPlace(flag, place string, forms ...string) error {
	if mistake := mistakeInPlace(place, forms); mistake != "" {
		return fmt.Errorf("%s %q: %s", flag, place, mistake)
	}
	return nil
}

// mistakeInPlace says why a place has none of the forms. It returns "" if it has one.
func mistakeInPlace(place string, forms []string) string {
	kind, name, named := strings.Cut(place, ":")
	known := slices.ContainsFunc(forms, func(form string) bool { return strings.HasPrefix(form, kind+":") })
	switch isPointer := kind == "body" || kind == "each"; {
	case slices.Contains(forms, place):
	case !known || !named && kind != "body": // the server takes body for body:, which is the whole value
		if last := len(forms) - 1; last > 0 {
			return "the place must be " + strings.Join(forms[:last], ", ") + " or " + forms[last]
		}
		return "the place must be " + forms[0]
	case isPointer && name != "" && name[0] != '/':
		return fmt.Sprintf("a JSON pointer has a slash before each name, as in %s:/customer/id", kind)
	case isPointer && !jsontext.Pointer(strings.ToValidUTF8(name, "")).IsValid():
		return "in a JSON pointer, write ~0 for a ~ in a name, and ~1 for a slash"
	case isPointer && !jsontext.Pointer(name).IsValid():
		return "a JSON pointer must be in UTF-8"
	case !isPointer && name == "":
		return "a name must follow " + kind + ":"
	case kind == "header" && slices.Contains([]string{"authorization", "proxy-authorization", "cookie"}, strings.ToLower(name)):
		return "that header holds credentials, and is never stored"
	}
	return ""
}

// condition is a value of --where or --filter: PLACE=TEXT.
type condition string

const onlyEquals = "only = exists, as in body:/type=invoice.*"

// check fails unless the condition is valid. The error names the flag and the mistake.
func (c condition) check(flag string) error {
	place, _, hasText := strings.Cut(string(c), "=")
	mistake := mistakeInPlace(place, []string{keyPlace, headerPlace, bodyPlace})
	if !hasText {
		mistake = "a condition must be PLACE=TEXT; " + onlyEquals
	} else if operator, _ := c.operator(); mistake != "" && operator != "" {
		mistake += "; " + onlyEquals
	}
	if mistake != "" {
		return fmt.Errorf("%s %q: %s", flag, c, mistake)
	}
	return nil
}

var (
	// An operator is found around the first equals sign.
	clearOperator = regexp.MustCompile(`^[^=]*?([!<>]==?|===?)`)
	// These may also be meant as they are: a member can be named $, and a text can begin with ~.
	possibleOperator = regexp.MustCompile(`^[^=]*?(?:[^/=]([~^$*]=)|(=~)|(=[<>]) *-?\d|( = ?))`)
)

// operator returns the operator of another language that the condition seems to have, or "". Such a condition is
// valid, but matches nothing: body:/type!=ping looks for a member named "type!".
func (c condition) operator() (operator string, isClear bool) {
	if m := clearOperator.FindStringSubmatch(string(c)); m != nil {
		return m[1], true
	}
	if m := possibleOperator.FindStringSubmatch(string(c)); m != nil {
		return strings.Join(m[1:], ""), false
	}
	return "", false
}

// misreading says how a condition with such an operator is understood.
func (c condition) misreading(flag, operator string) string {
	place, text, _ := strings.Cut(string(c), "=")
	return fmt.Sprintf("%s %q looks for the text %q at the place %q, because %q is not an operator; %s", flag, c, text, place, operator, onlyEquals)
}
