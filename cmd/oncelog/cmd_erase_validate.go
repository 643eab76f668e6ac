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

// minSearchTermLength is the least number of characters that erase takes for --contains.
const minSearchTermLength = 3

// isSearchTermLongEnough counts composed characters, because a search finds both forms: a decomposed 김 is one syllable, not three.
func isSearchTermLongEnough(text string) bool {
	return utf8.RuneCountInString(norm.NFC.String(strings.TrimSpace(text))) >= minSearchTermLength
}

// Validate refuses conditions that would match almost every record, as an empty variable in a script makes them. It
// also refuses a text with an invisible character at either end, which would find nothing, and report success.
func (c *eraseCmd) Validate() error {
	if err := c.validateSearchFlags(); err != nil {
		return err
	}
	switch {
	case !c.hasSearchFilter():
		return errors.New("say which records to erase, with --contains or --where")
	case c.containsFlagValue() != "" && !isSearchTermLongEnough(c.containsFlagValue()):
		return fmt.Errorf("--contains needs at least %d characters, or it would match the records of many people", minSearchTermLength)
	case slices.Contains(c.Topic, ""):
		return errors.New("--topic is empty")
	}
	for _, condition := range c.Where {
		if _, text, _ := strings.Cut(condition, "="); text == "" || text == "*" {
			return fmt.Errorf("--where %q needs a text, or it would match the records of many people", condition)
		}
	}
	for _, text := range c.searchTerms() {
		if strings.ContainsRune(text, utf8.RuneError) && !c.Partial { // as from a list that was saved in Latin-1
			return fmt.Errorf("%q is not UTF-8 or has lost a letter, so the search would probably miss the records; convert it to UTF-8, or add --partial if you mean it", text)
		}
		if r, found := findInvisibleRuneAtEnds(text); found && !c.Partial {
			return fmt.Errorf("%q begins or ends with an invisible character (%U), so the search would probably miss the records; remove it, or add --partial if you mean it", text, r)
		}
	}
	return nil
}

// searchTerms returns the texts of all conditions.
func (c *eraseCmd) searchTerms() []string {
	texts := slices.Clone(c.Contains)
	for _, condition := range c.Where {
		_, text, _ := strings.Cut(condition, "=")
		if !strings.HasSuffix(text, " *") { // a prefix may well end in a space
			text = strings.TrimSuffix(text, "*")
		}
		texts = append(texts, text)
	}
	return texts
}

// warnAboutInvisibleRunes points out the invisible characters that Validate lets pass, unless they are ordinary in a name.
func (c *eraseCmd) warnAboutInvisibleRunes(out io.Writer) {
	const nonJoiner, joiner = '\u200c', '\u200d' // inside a word, they are part of Persian and Indian names
	for _, text := range c.searchTerms() {
		r, found := findInvisibleRuneAtEnds(strings.Trim(text, " "))
		for _, inside := range text {
			if !found && unicode.Is(unicode.Cf, inside) && inside != nonJoiner && inside != joiner {
				r, found = inside, true
			}
		}
		if found {
			fmt.Fprintf(out, "oncelog: %q has an invisible character (%U); only records that have it too will match\n", text, r)
		}
	}
}

// findInvisibleRuneAtEnds returns an invisible character at either end of a text. A list that was saved on Windows has a byte order
// mark and carriage returns, and a text that was copied from a page may have a zero-width space or marks of direction.
func findInvisibleRuneAtEnds(text string) (r rune, found bool) {
	if first, _ := utf8.DecodeRuneInString(text); isInvisible(first) {
		return first, true
	}
	last, n := utf8.DecodeLastRuneInString(text)
	if unicode.Is(unicode.Variation_Selector, last) { // it belongs to the emoji or the ideograph before it
		if before, _ := utf8.DecodeLastRuneInString(text[:len(text)-n]); unicode.In(before, unicode.So, unicode.Han) {
			return 0, false
		}
	}
	return last, isInvisible(last)
}

func isInvisible(r rune) bool {
	const brailleBlank = '\u2800'
	return r == brailleBlank ||
		unicode.In(r, unicode.White_Space, unicode.Cc, unicode.Cf, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point)
}
