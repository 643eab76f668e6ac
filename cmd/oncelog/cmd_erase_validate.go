package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// minSearchTermLength is the minimum number of characters for "erase --contains".
const minSearchTermLength = 3

// isSearchTermLongEnough reports whether text has at least minSearchTermLength characters after NFC
// normalization. A search matches both Unicode forms, so a decomposed 김 must count as one character, not three.
func isSearchTermLongEnough(text string) bool {
	return utf8.RuneCountInString(norm.NFC.String(strings.TrimSpace(text))) >= minSearchTermLength
}

// Validate rejects search conditions that would match almost every record, as happens with an empty variable in
// a script. It also rejects a search term that begins or ends with an invisible character, because the command
// would find nothing and report success.
func (c *eraseCmd) Validate() error {
	if err := c.validateSearchFlags(); err != nil {
		return err
	}
	switch {
	case !c.hasSearchFilter():
		return errors.New("say which records to erase, with --contains or --where")
	case c.substringToFind() != "" && !isSearchTermLongEnough(c.substringToFind()):
		return fmt.Errorf("--contains needs at least %d characters, or it would match the records of many people",
			minSearchTermLength)
	case slices.Contains(c.Topic, ""):
		return errors.New("--topic is empty")
	}

	for _, condition := range c.Where {
		if _, text, _ := strings.Cut(condition, "="); text == "" || text == "*" {
			return fmt.Errorf("--where %q needs a text, or it would match the records of many people", condition)
		}
	}

	for _, text := range c.searchTerms() {
		// Invalid UTF-8 in a search term typically comes from a list of names that was saved in Latin-1.
		if strings.ContainsRune(text, utf8.RuneError) && !c.Partial {
			return fmt.Errorf("%q is not UTF-8 or has lost a letter, so the search would probably miss the records; "+
				"convert it to UTF-8, or add --partial if you mean it", text)
		}
		if r, found := findInvisibleRuneAtEnds(text); found && !c.Partial {
			return fmt.Errorf("%q begins or ends with an invisible character (%U), "+
				"so the search would probably miss the records; remove it, or add --partial if you mean it", text, r)
		}
	}
	return nil
}

// searchTerms returns the strings that --contains and --where search for.
func (c *eraseCmd) searchTerms() []string {
	texts := slices.Clone(c.Contains)
	for _, condition := range c.Where {
		_, text, _ := strings.Cut(condition, "=")
		// Strip a trailing "*" wildcard, which is not part of the search term. Keep it after a space, as in
		// "Anna *", because validation rejects a term that ends with a space.
		if !strings.HasSuffix(text, " *") {
			text = strings.TrimSuffix(text, "*")
		}
		texts = append(texts, text)
	}
	return texts
}

// warnAboutInvisibleRunes warns if a search term that passed validation contains an invisible character, except
// for characters that are normal in names.
func (c *eraseCmd) warnAboutInvisibleRunes(out io.Writer) {
	// The zero-width non-joiner and joiner occur inside Persian and Indian names, so they cause no warning
	// there.
	const nonJoiner, joiner = '\u200c', '\u200d'
	for _, text := range c.searchTerms() {
		r, found := findInvisibleRuneAtEnds(strings.Trim(text, " "))
		for _, inside := range text {
			isJoiner := inside == nonJoiner || inside == joiner
			if !found && unicode.Is(unicode.Cf, inside) && !isJoiner {
				r, found = inside, true
			}
		}

		if found {
			fmt.Fprintf(out, "oncelog: %q has an invisible character (%U); only records that have it too will match\n",
				text, r)
		}
	}
}

// findInvisibleRuneAtEnds returns the first or last rune of text if that rune is invisible. A file saved on
// Windows may add a byte order mark or carriage returns, and text copied from a web page may include zero-width
// spaces or direction marks.
func findInvisibleRuneAtEnds(text string) (r rune, found bool) {
	if first, _ := utf8.DecodeRuneInString(text); isInvisible(first) {
		return first, true
	}
	last, n := utf8.DecodeLastRuneInString(text)
	// A variation selector after an emoji or an ideograph is part of that character, so it is allowed.
	if unicode.Is(unicode.Variation_Selector, last) {
		if before, _ := utf8.DecodeLastRuneInString(text[:len(text)-n]); unicode.In(before, unicode.So, unicode.Han) {
			return 0, false
		}
	}
	return last, isInvisible(last)
}

func isInvisible(r rune) bool {
	const brailleBlank = '\u2800'
	return r == brailleBlank ||
		unicode.In(r, unicode.White_Space, unicode.Cc, unicode.Cf, unicode.Variation_Selector,
			unicode.Other_Default_Ignorable_Code_Point)
}
