package main

import (
	"slices"
	"strings"
	"testing"
)

// A search text that begins or ends with an invisible character is refused. With --partial, it only causes a warning.
func TestEraseRefusesInvisibleEnds(t *testing.T) {
	commands := func(text string) []eraseCmd {
		return []eraseCmd{
			{searchFlags: searchFlags{Contains: []string{text}}},
			{searchFlags: searchFlags{Where: []string{"key=" + text}}},
			{searchFlags: searchFlags{Where: []string{"key=" + text + "*"}}},
		}
	}

	const invisible = "\r\x00\u00a0\u00ad\ufeff\u200b\u200c\u200d\u200e\u200f\u061c" +
		"\u202a\u202c\u2060\u2069\u2800\u3164\ufe0f"
	for _, r := range invisible {
		for _, c := range slices.Concat(commands("anna"+string(r)), commands(string(r)+"anna")) {
			if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "invisible character (U+") {
				t.Errorf("%+q: Validate = %v, want an error about an invisible character", c.searchTerms(), err)
			}

			var warning strings.Builder
			c.Partial = true
			c.warnAboutInvisibleRunes(&warning)
			if err := c.Validate(); err != nil {
				t.Errorf("%+q with --partial: Validate = %v, want nil", c.searchTerms(), err)
			}
			if warning.Len() == 0 {
				t.Errorf("%+q with --partial: got no warning, want one", c.searchTerms())
			}
		}
	}

	// Invisible characters that belong to a script or an emoji are accepted silently. Others inside the text are
	// accepted with a warning.
	for text, warns := range map[string]bool{
		"علی\u200cرضا": false, "ශ්\u200dරී": false, "anna❤\ufe0f": false, "Zoe\u0308": false,
		"anna@\u200bexample.org": true,
	} {
		for _, c := range commands(text) {
			var warning strings.Builder
			c.warnAboutInvisibleRunes(&warning)
			if err := c.Validate(); err != nil {
				t.Errorf("%+q: Validate = %v, want nil", c.searchTerms(), err)
			}
			if warned := warning.Len() > 0; warned != warns {
				t.Errorf("%+q: got the warning %q, want a warning: %t", c.searchTerms(), &warning, warns)
			}
		}
	}
}

func TestEraseRefusesTextInLatin1(t *testing.T) {
	for _, text := range []string{"Gro\xdf", "Gro\ufffd"} {
		c := eraseCmd{searchFlags: searchFlags{Contains: []string{text}}}
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "UTF-8") {
			t.Errorf("%q: Validate = %v, want an error about UTF-8", text, err)
		}
	}
}

func TestEraseCountsComposedCharacters(t *testing.T) {
	c := eraseCmd{searchFlags: searchFlags{Contains: []string{"\u1100\u1175\u11b7"}}} // 김
	if err := c.Validate(); err == nil {
		t.Error("Validate accepted one decomposed syllable, want it counted as one character and refused")
	}
}
