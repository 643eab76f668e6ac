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
	keySelector        = "key"
	headerSelector     = "header:NAME"
	bodySelector       = "body:/POINTER"
	formSelector       = "form:FIELD"
	digestSelector     = "digest"
	eachSelector       = "each:/POINTER"
	eachDigestSelector = "each:digest"
	partSelector       = "part:NAME"
)

// checkSelector fails unless a place has one of the forms. The error names the flag and the mistake.
func checkSelector(flag, selector string, forms ...string) error {
	if mistake := describeSelectorError(selector, forms); mistake != "" {
		return fmt.Errorf("%s %q: %s", flag, selector, mistake)
	}
	return nil
}

// describeSelectorError says why a place has none of the forms. It returns "" if it has one.
func describeSelectorError(selector string, forms []string) string {
	kind, name, named := strings.Cut(selector, ":")
	known := slices.ContainsFunc(forms, func(form string) bool { return strings.HasPrefix(form, kind+":") })
	switch isPointer := kind == "body" || kind == "each"; {
	case slices.Contains(forms, selector):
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

// filterCondition is a value of --where or --filter: PLACE=TEXT.
type filterCondition string

const onlyEqualsHint = "only = exists, as in body:/type=invoice.*"

// check fails unless the condition is valid. The error names the flag and the mistake.
func (c filterCondition) check(flag string) error {
	selector, _, hasText := strings.Cut(string(c), "=")
	mistake := describeSelectorError(selector, []string{keySelector, headerSelector, bodySelector})
	if !hasText {
		mistake = "a condition must be PLACE=TEXT; " + onlyEqualsHint
	} else if operator, _ := c.findUnsupportedOperator(); mistake != "" && operator != "" {
		mistake += "; " + onlyEqualsHint
	}
	if mistake != "" {
		return fmt.Errorf("%s %q: %s", flag, c, mistake)
	}
	return nil
}

var (
	// An operator is found around the first equals sign.
	definiteOperatorPattern = regexp.MustCompile(`^[^=]*?([!<>]==?|===?)`)
	// These may also be meant as they are: a member can be named $, and a text can begin with ~.
	possibleOperatorPattern = regexp.MustCompile(`^[^=]*?(?:[^/=]([~^$*]=)|(=~)|(=[<>]) *-?\d|( = ?))`)
)

// findUnsupportedOperator returns the operator of another language that the condition seems to have, or "". Such a condition is
// valid, but matches nothing: body:/type!=ping looks for a member named "type!".
func (c filterCondition) findUnsupportedOperator() (operator string, isDefinite bool) {
	if m := definiteOperatorPattern.FindStringSubmatch(string(c)); m != nil {
		return m[1], true
	}
	if m := possibleOperatorPattern.FindStringSubmatch(string(c)); m != nil {
		return strings.Join(m[1:], ""), false
	}
	return "", false
}

// explainUnsupportedOperator says how a condition with such an operator is understood.
func (c filterCondition) explainUnsupportedOperator(flag, operator string) string {
	selector, text, _ := strings.Cut(string(c), "=")
	return fmt.Sprintf("%s %q looks for the text %q at the place %q, because %q is not an operator; %s", flag, c, text, selector, operator, onlyEqualsHint)
}
