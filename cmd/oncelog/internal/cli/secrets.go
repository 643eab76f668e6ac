package cli

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
	"github.com/oncelog/oncelog/store/textfile"
)

// readLines returns the non-blank lines of a file, or of standard input if file is "-". It returns nil if file
// is "". flag is the flag name to use in errors.
func readLines(std *Stdio, flag, file string) (lines []string, err error) {
	var text []byte
	switch file {
	case "":
		return nil, nil
	case "-":
		if text, err = textfile.ReadAll(host.RefuseCutLines(std.In)); err == nil {
			text, err = textfile.Clean(text)
		}
	default:
		text, err = textfile.Read(file)
	}
	if err != nil {
		return nil, &UsageError{fmt.Errorf("%s: %w", flag, err)}
	}

	if lines = textfile.Lines(string(text)); len(lines) == 0 {
		return nil, &UsageError{fmt.Errorf("%s: %s is empty", flag, file)}
	}
	return lines, nil
}

// ReadSecrets returns the webhook secrets in --secret-file, one per line. Users often paste them from .env
// files with quotes or comments, but a secret may itself contain any character. ReadSecrets therefore strips
// only what cannot be part of a secret, and warns about doubtful cases.
func ReadSecrets(std *Stdio, file, preset string) ([]string, error) {
	lines, err := readLines(std, "--secret-file", file)
	if err != nil {
		return nil, err
	}

	const prefix = "whsec_" // every Stripe and Standard Webhooks secret begins with this prefix
	prefixed := (preset == "standard" || preset == "stripe") && strings.Contains(strings.Join(lines, ""), prefix)
	secrets := slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		return textfile.IsComment(line) &&
			(prefixed || strings.ContainsAny(line, " \t") || strings.Trim(line, "#") == "")
	})
	if len(secrets) == 0 {
		secrets = lines
	}

	for i, secret := range secrets {
		if value, _ := textfile.Unwrap(secret); prefixed && strings.HasPrefix(value, prefix) {
			secrets[i] = value
		} else if cause := DescribeLikelySecretMistake(secret); cause != "" {
			fmt.Fprintf(std.Err,
				"oncelog: warning: secret %d in --secret-file has %s; the whole line counts as the secret, "+
					"so if that is not meant, correct the file and run this again\n", i+1, cause)
		}
	}
	return secrets, nil
}

// DescribeLikelySecretMistake describes text that was probably pasted with a secret by accident, such as quotes
// or a comment. It returns "" if the secret looks fine.
func DescribeLikelySecretMistake(secret string) string {
	_, around := textfile.Unwrap(secret)
	switch {
	case textfile.IsComment(secret):
		return "a # before it, like a comment"
	case around == "" && strayQuoteOrCommentPattern.MatchString(secret):
		return "a quote at one end"
	}
	return around
}

// ReadHeaders parses --header-file, which contains one "Name: value" HTTP header per line.
func ReadHeaders(std *Stdio, file string) (map[string]string, error) {
	lines, err := readLines(std, "--header-file", file)
	if err != nil {
		return nil, err
	}

	headers, seen := map[string]string{}, map[string]bool{}
	for i, line := range slices.DeleteFunc(lines, textfile.IsComment) {
		// A header copied from curl -H has quotes around the whole line.
		name, value, found := strings.Cut(textfile.Unquote(line), ":")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		switch canonical := http.CanonicalHeaderKey(name); {
		case !found || strings.ContainsAny(name, `="' `):
			return nil, &UsageError{fmt.Errorf("--header-file: each line must be NAME: VALUE, but header %d is not; "+
				"NAME=VALUE and quotes around a name do not work", i+1)}
		case seen[canonical]:
			return nil, &UsageError{fmt.Errorf("--header-file: the header %s is there twice, "+
				"but each name may appear only once", name)}
		default:
			headers[name], seen[canonical] = value, true
		}

		if strayQuoteOrCommentPattern.MatchString(value) {
			fmt.Fprintf(std.Err, "oncelog: warning: %s in --header-file has quotes or a # comment, "+
				"which are sent as part of its value\n", name)
		}
	}
	return headers, nil
}
