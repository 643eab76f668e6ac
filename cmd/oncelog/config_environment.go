package main

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/oncelog/oncelog/store/textfile"
)

var (
	// settingEnvVarPattern matches the names of the variables that oncelog and its libraries read.
	settingEnvVarPattern = regexp.MustCompile(`^(ONCELOG_|AWS_|OTEL_|SSL_CERT_|(?i:https?_proxy|no_proxy)$)`)
	// strayQuoteOrCommentPattern matches a value with a quote that has no partner, or with a comment after it.
	strayQuoteOrCommentPattern = regexp.MustCompile(`^["'“‘]|["'”’]$|\s#`)
)

// normalizeEnvironment makes variables mean what a shell would have made of them. Compose sets a variable to "" if it
// has no value for it, and docker run --env-file and Kubernetes pass on quotes and white space. This changes
// the environment of the process, because the parser of flags and other libraries read it themselves.
func normalizeEnvironment(warnings io.Writer) {
	for _, variable := range os.Environ() {
		name, given, _ := strings.Cut(variable, "=")
		if !settingEnvVarPattern.MatchString(name) {
			continue
		}
		value := textfile.Unquote(given)
		switch {
		case value != given && pathExists(given):
			// An earlier release may have created a store under that name. Without it, the server would start empty.
			fmt.Fprintf(warnings, "oncelog: %s is used with its quotes or white space, because the path %q exists; rename that path to %q\n", name, given, value)
		case value == "":
			_ = os.Unsetenv(name) // these fail only for a name that is not valid
		case value != given:
			_ = os.Setenv(name, value)
		case strayQuoteOrCommentPattern.MatchString(value) && !strings.HasPrefix(name, "OTEL_"): // those are lists, with quotes of their own
			fmt.Fprintf(warnings, "oncelog: %s has a quote or a # comment, which counts as part of its value\n", name)
		}
	}
}

func pathExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
