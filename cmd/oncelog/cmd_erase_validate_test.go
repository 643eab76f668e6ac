package main

import (
	"slices"
	"strings"
	"testing"
)

func TestEraseRefusesInvisibleEnds(t *testing.T) {
	commands := func(text string) []eraseCmd {
		return []eraseCmd{
			{searchFlags: searchFlags{Contains: []string{text}}},
			{searchFlags: searchFlags{Where: []string{"key=" + text}}},
			{searchFlags: searchFlags{Where: []string{"key=" + text + "*"}}},
		}
	}

	for _, r := range "\r\x00\u00a0\u00ad\ufeff\u200b\u200c\u200d\u200e\u200f\u061c\u202a\u202c\u2060\u2069\u2800\u3164\ufe0f" {
		for _, c := range slices.Concat(commands("anna"+string(r)), commands(string(r)+"anna")) {
			if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "invisible character (U+") {
				t.Errorf("%+q: %v", c.searchTerms(), err)
			}
			var warning strings.Builder
			c.Partial = true
			if c.warnAboutInvisibleRunes(&warning); c.Validate() != nil || warning.Len() == 0 {
				t.Errorf("%+q with --partial: %v, and the warning is %q", c.searchTerms(), c.Validate(), &warning)
			}
		}
	}

	for text, warns := range map[string]bool{
		"علی\u200cرضا": false, "ශ්\u200dරී": false, "anna❤\ufe0f": false, "Zoe\u0308": false, "anna@\u200bexample.org": true,
	} {
		for _, c := range commands(text) {
			var warning strings.Builder
			if c.warnAboutInvisibleRunes(&warning); c.Validate() != nil || warning.Len() > 0 != warns {
				t.Errorf("%+q: %v, and the warning is %q", c.searchTerms(), c.Validate(), &warning)
			}
		}
	}
}

func TestEraseRefusesTextInLatin1(t *testing.T) {
	for _, text := range []string{"Gro\xdf", "Gro\ufffd"} {
		c := eraseCmd{searchFlags: searchFlags{Contains: []string{text}}}
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "UTF-8") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestEraseCountsComposedCharacters(t *testing.T) {
	c := eraseCmd{searchFlags: searchFlags{Contains: []string{"\u1100\u1175\u11b7"}}} // 김
	if err := c.Validate(); err == nil {
		t.Error("one decomposed syllable passes for three characters")
	}
}
