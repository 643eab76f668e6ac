package producer

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
)

// This file checks the server's URL, and explains the mistakes in it.

// parseServerURL parses the URL that a program has given to [NewClient].
//
// Its errors quote no part of a URL with an @, which may have a password. [url.URL.Redacted] would not find that: a
// slash in a password ends the host, so the parser takes the password for a port and a path.
func parseServerURL(rawURL string) (*url.URL, error) {
	mayHavePassword := strings.Contains(rawURL, "@")
	u, err := url.Parse(rawURL)

	var mistake string
	switch {
	case err != nil && !mayHavePassword:
		return nil, fmt.Errorf("producer: the server's URL: %w", err)
	case err != nil:
		mistake = "is not valid"
	case u.Scheme != "http" && u.Scheme != "https":
		mistake = "must begin with http:// or https://"
	case u.Host == "":
		mistake = "names no host"
	case u.RawQuery != "" || u.Fragment != "":
		mistake = "must not have a query or a fragment"
	default:
		return u, nil
	}

	if mayHavePassword {
		return nil, errors.New("producer: the server's URL " + mistake +
			"; if it has a password, percent-encode the special characters in that, such as %2F for a slash")
	}
	return nil, fmt.Errorf("producer: the server's URL %q %s", rawURL, mistake)
}

// isRefusedForLackOfTLS reports whether a response with the given body says that plain HTTP has reached a TLS port.
// oncelog's says "needs TLS". Those of nginx, Apache and net/http, which serve --http2 uses, say "HTTPS".
func isRefusedForLackOfTLS(resp *http.Response, body []byte) bool {
	asksForTLS := bytes.Contains(body, []byte("needs TLS")) || bytes.Contains(body, []byte("HTTPS"))
	return resp.StatusCode == http.StatusBadRequest && resp.TLS == nil && asksForTLS
}
