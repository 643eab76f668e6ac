package produce

import (
	"errors"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
)

const idempotencyKeyFlag = "--idempotency-key-from"

// idempotencyKeySelectors returns a selector, such as each:/id, for each part of the idempotency key. It returns nil if
// the lines get no such keys.
//
// A flag that is repeated with the same value counts once. A script may add it to a command that already has it, and a
// key of two equal parts would differ from the stored one.
func (c *Cmd) idempotencyKeySelectors() []string {
	distinct := slices.Compact(slices.Clone(c.IdempotencyKeyFrom))
	switch {
	case len(distinct) != 1:
		return c.IdempotencyKeyFrom
	case distinct[0] == "":
		return nil
	}
	return distinct
}

func (c *Cmd) hasIdempotencyKeys() bool { return len(c.idempotencyKeySelectors()) > 0 }

// idempotencyKeyPointers returns the JSON pointer, or [input.Digest], for each part of the idempotency key.
func (c *Cmd) idempotencyKeyPointers() (pointers []string) {
	for _, selector := range c.idempotencyKeySelectors() {
		pointers = append(pointers, strings.TrimPrefix(selector, "each:"))
	}
	return pointers
}

// mainIdempotencyKeyPointer returns the part by which the reader tells the input's format: the first field, or else
// [input.Digest]. It returns nil if the lines get no idempotency keys.
func (c *Cmd) mainIdempotencyKeyPointer() *string {
	pointers := c.idempotencyKeyPointers()
	if len(pointers) == 0 {
		return nil
	}

	firstField := slices.IndexFunc(pointers, func(pointer string) bool { return pointer != input.Digest })
	return &pointers[max(firstField, 0)]
}

// validateIdempotencyKeyFlags checks the form of --idempotency-key-from, and its combination with other flags.
func (c *Cmd) validateIdempotencyKeyFlags() error {
	switch {
	case !c.hasIdempotencyKeys() && len(c.IdempotencyKeyFrom) > 0: // an unset variable must not turn the keys off
		return errors.New(idempotencyKeyFlag + " is empty")
	case !c.hasIdempotencyKeys() && c.MissingKey == missingKeyStore:
		return errors.New("--missing-key store needs " + idempotencyKeyFlag +
			"; without that flag, every line is stored anyway")
	case !c.hasIdempotencyKeys():
	case slices.ContainsFunc(c.idempotencyKeySelectors(), isNeitherPointerNorDigest):
		// A flag value that is not of the form each:/POINTER or each:digest is a usage error (exit code 2). The
		// JSON pointer's own syntax is checked later, in Run, because scripts expect exit code 1 for a bad
		// pointer.
		return c.checkIdempotencyKeySelectors()
	case c.Name != "":
		return errors.New(idempotencyKeyFlag +
			" does not go with --name: either the keys or the positions of the lines tell which are stored")
	case c.Input == cli.OutputJSON || c.KeySeparator != "":
		return errors.New(idempotencyKeyFlag +
			" takes each key from a JSON value, so it does not go with --input json or --key-separator")
	}
	return nil
}

func isNeitherPointerNorDigest(selector string) bool {
	pointer, ok := strings.CutPrefix(selector, "each:")
	return !ok || pointer != "" && pointer != input.Digest && pointer[0] != '/'
}

func (c *Cmd) checkIdempotencyKeySelectors() error {
	for _, selector := range c.idempotencyKeySelectors() {
		err := cli.ValidateFieldSelector(idempotencyKeyFlag, selector, cli.EachSelector, cli.EachDigestSelector)
		if err != nil {
			return err
		}
	}
	return nil
}
