package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// This file answers the questions that produce has about a text that may be JSON.

// onlySyntax makes a decoder take what the server takes: JSON with doubled names or broken UTF-8 is stored too.
var onlySyntax = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

var (
	errSeveralValues = errors.New("something follows the JSON value")
	// foreignWord matches what Python and JavaScript print where JSON needs a value.
	foreignWord = regexp.MustCompile(`^-?(NaN|nan|Infinity|inf|None|True|False|undefined)\b`)
)

// syntaxFault says why text is not one JSON value, or returns nil. If only the end of the value is missing, the error
// matches io.ErrUnexpectedEOF.
func syntaxFault(text []byte) error {
	if jsontext.Value(text).IsValid(onlySyntax) {
		return nil
	}
	_, err := jsontext.NewDecoder(bytes.NewBuffer(text), onlySyntax).ReadValue()
	syntax, ok := errors.AsType[*jsontext.SyntacticError](err)
	switch {
	case err == nil:
		return errSeveralValues
	case !ok:
		return io.ErrUnexpectedEOF // the text is blank
	}
	err = syntax.Err
	before := bytes.TrimSuffix(text[:min(syntax.ByteOffset, int64(len(text)))], []byte("-")) // a number may begin with it
	if word := foreignWord.Find(text[len(before):]); word != nil {
		err = fmt.Errorf("JSON has no value %s", word)
	}
	if syntax.JSONPointer != "" {
		err = fmt.Errorf("at %.100s: %w", syntax.JSONPointer, err)
	}
	return err
}

// beginsJSON reports whether a line is the start of an object or an array that continues in the next line.
func beginsJSON(text []byte) bool {
	text = bytes.TrimSpace(text)
	if len(text) == 0 || text[0] != '{' && text[0] != '[' {
		return false
	}
	// The line feed makes it an error if the line ends inside a string.
	return errors.Is(syntaxFault(append(slices.Clip(text), '\n')), io.ErrUnexpectedEOF)
}

// valueAt returns the value at a pointer in a JSON text, or nil if there is none. Of two members with the same name it
// takes the first, as the server does.
func valueAt(text []byte, at jsontext.Pointer) jsontext.Value {
	d := jsontext.NewDecoder(bytes.NewBuffer(text), onlySyntax)
	for want := range at.Tokens() {
		if !enter(d, want) {
			return nil
		}
	}
	value, _ := d.ReadValue() // nil after an error
	return value
}

// enter reads an object or an array up to the member or element that is wanted, and reports whether there is one.
func enter(d *jsontext.Decoder, want string) bool {
	start, err := d.ReadToken()
	kind := start.Kind()
	if err != nil || kind != '{' && kind != '[' {
		return false
	}
	for i := 0; d.PeekKind() != '}' && d.PeekKind() != ']'; i++ {
		name := strconv.Itoa(i)
		if kind == '{' {
			token, err := d.ReadToken()
			if err != nil {
				return false
			}
			name = token.String()
		}
		if name == want {
			return true
		}
		if d.SkipValue() != nil {
			return false
		}
	}
	return false
}

// recordKeyAt returns the record key at a pointer in a JSON text, as the server's keyFrom does. nil means no key.
func recordKeyAt(text []byte, at jsontext.Pointer) ([]byte, error) {
	value := valueAt(text, at)
	switch kind := value.Kind(); {
	case value == nil || kind == 'n':
		return nil, nil
	case kind == '{' || kind == '[':
		return nil, fmt.Errorf("has an object or an array at %s, but a record key must be a string or a number", at)
	case kind == '"':
		if key, err := jsontext.AppendUnquote([]byte{}, value); err == nil {
			return key, nil
		}
	}
	return bytes.Clone(value), nil
}
