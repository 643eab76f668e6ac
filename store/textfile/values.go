package textfile

import (
	"errors"
	"os"
	"regexp"
	"slices"
	"strings"
)

var (
	// quotedPattern matches a value in straight or typographic quotes, optionally followed by a # comment.
	quotedPattern = regexp.MustCompile(`^(?:"([^"]*)"|'([^']*)'|“([^”]*)”|‘([^’]*)’)(?:\s+#.*)?$`)
	// assignmentPattern matches NAME=value as in a .env file, or NAME: value as in YAML. It does not mistake
	// Base64 padding for an assignment, even where a dot follows the padding in a JWT.
	assignmentPattern = regexp.MustCompile(`^(?:export\s+)?[A-Za-z_][\w-]*(?:\s*=\s*|:\s+)([^=.\s].*)$`)
	// trailingCommentPattern matches a # comment at the end of a line.
	trailingCommentPattern = regexp.MustCompile(`\s+#.*$`)
)

// Getenv returns an environment variable with surrounding white space and quotes removed by [Unquote]. It
// returns "" if the variable is empty or not set.
func Getenv(name string) string { return Unquote(os.Getenv(name)) }

// Unquote returns a value without the white space and the quotes around it. A shell removes those, but
// docker run --env-file and Kubernetes pass them on.
func Unquote(value string) string {
	value = strings.TrimSpace(strings.TrimPrefix(value, BOM))
	if match := quotedPattern.FindStringSubmatch(value); match != nil {
		// Only one capture group is non-empty, so joining them yields that group.
		return strings.TrimSpace(strings.Join(match[1:], ""))
	}
	return value
}

// Unwrap extracts the value from a line that was copied from a .env file. The second result describes what was
// removed, for use in messages: a variable name, quotes or a comment. It is "" if the line is a bare value.
func Unwrap(line string) (value, around string) {
	var found []string
	value = strings.TrimSpace(line)
	if match := assignmentPattern.FindStringSubmatch(value); match != nil {
		value, found = match[1], append(found, "a NAME= before it")
	}
	if bare := Unquote(value); bare != value {
		value, found = bare, append(found, "quotes around it")
	} else if bare := trailingCommentPattern.ReplaceAllString(value, ""); bare != value {
		value, found = bare, append(found, "a # comment after it")
	}
	return value, strings.Join(found, " and ")
}

// Lines returns the non-blank lines of text, each trimmed of surrounding white space.
func Lines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// IsComment reports whether a line begins with #.
func IsComment(line string) bool { return strings.HasPrefix(line, "#") }

// ReadToken reads a file with a bearer token. Comment lines, NAME=, quotes and the word Bearer are dropped,
// since no bearer token can contain them. Its errors name the file.
func ReadToken(path string) (string, error) {
	text, err := Read(path)
	if err != nil {
		return "", err
	}

	lines := slices.DeleteFunc(Lines(string(text)), IsComment)
	if len(lines) > 1 {
		return "", errors.New(path + " has more than one line; it must have only the token")
	}

	token, _ := Unwrap(strings.Join(lines, ""))
	if token = Unquote(strings.TrimPrefix(token, "Bearer ")); token == "" {
		return "", errors.New(path + " is empty")
	}
	return token, nil
}
