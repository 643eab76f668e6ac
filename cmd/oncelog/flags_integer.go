package main

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"

	"github.com/alecthomas/kong"
)

// zeroPaddedPattern matches a decimal number with leading zeros, and captures its sign and its other digits.
var zeroPaddedPattern = regexp.MustCompile(`^([+-]?)0[0_]*(\d[\d_]*)$`)

// parseInteger reads an integer as Go writes it, such as 1_000 or 0x10, except that leading zeros do not make it
// octal. seq -w and printf pad numbers, and "topic erase --offset 010" must not erase record 8.
func parseInteger(text string, bits int) (int64, error) {
	n, err := strconv.ParseInt(zeroPaddedPattern.ReplaceAllString(text, "$1$2"), 0, bits)
	if err != nil {
		return 0, fmt.Errorf("expected a valid %d bit int but got %q", bits, text)
	}
	return n, nil
}

// decodeInteger reads an integer flag, argument or list item, from the command line, a variable or the config file.
func decodeInteger(ctx *kong.DecodeContext, target reflect.Value) error {
	token, err := ctx.Scan.PopValue("int")
	if err != nil {
		return err
	}

	n, err := parseInteger(token.String(), target.Type().Bits())
	target.SetInt(n)
	return err
}
