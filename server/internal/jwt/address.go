package jwt

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"
)

const (
	fetchTimeout     = 5 * time.Second
	maxResponseBytes = 1 << 20
	maxRedirects     = 3
)

// ErrOtherIssuer means that the discovery document spells the issuer differently, so no token would match.
var ErrOtherIssuer = errors.New("the provider spells its issuer differently")

// An Address says where an issuer's keys are fetched.
type Address struct {
	Issuer string
	// KeysURL is the URL of the key set. If it is empty, the issuer's OpenID Connect discovery document has that URL.
	KeysURL string
}

// Check fails if the keys must not be fetched from this address.
func (a Address) Check() error { return a.checkURL(a.firstURL()) }

func (a Address) firstURL() string {
	return cmp.Or(a.KeysURL, strings.TrimSuffix(a.Issuer, "/")+"/.well-known/openid-configuration")
}

// checkURL fails for a URL whose response somebody on the network could replace with their own keys. A provider that is
// reached over TLS cannot send the server to a plain port of its own machine either.
func (a Address) checkURL(address string) error {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return fmt.Errorf("keys cannot be fetched from %.200q, which is not a URL", withoutQuery(address))
	}
	if u.User != nil {
		return errors.New("the URL of keys must not contain a user name or a password")
	}

	isLocalProvider := strings.HasPrefix(strings.ToLower(a.firstURL()), "http:")
	if u.Scheme == "https" || u.Scheme == "http" && isLocalProvider && isLoopback(u.Hostname()) {
		return nil
	}
	return fmt.Errorf("keys cannot be fetched from %.200q; it must be an https URL, or http on this machine's loopback address",
		withoutQuery(address))
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.Unmap().IsLoopback()
}

// withoutQuery returns a URL as it may be shown in errors. Some providers expect an API key in the query.
func withoutQuery(address string) string {
	address, _, _ = strings.Cut(address, "?")
	return address
}

// Fetch returns the issuer's usable keys, and fails if there are none.
func (a Address) Fetch(ctx context.Context) ([]PublicKey, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()

	keysURL, err := a.discoverKeysURL(ctx)
	if err != nil {
		return nil, err
	}
	text, err := a.get(ctx, keysURL)
	if err != nil {
		return nil, err
	}

	keys, _, err := parseKeySet(text)
	if err != nil {
		return nil, fmt.Errorf("%.200s: %w", withoutQuery(keysURL), err)
	}
	return keys, nil
}

func (a Address) discoverKeysURL(ctx context.Context) (string, error) {
	if a.KeysURL != "" {
		return a.KeysURL, nil
	}
	text, err := a.get(ctx, a.firstURL())
	if err != nil {
		return "", err
	}
	return a.parseDiscoveryDocument(text)
}

func (a Address) parseDiscoveryDocument(text []byte) (keysURL string, _ error) {
	var document struct {
		Issuer  string `json:"issuer"`
		KeysURL string `json:"jwks_uri"`
	}
	err := json.Unmarshal(text, &document, jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if err != nil || document.Issuer == "" || document.KeysURL == "" {
		return "", fmt.Errorf("%s is not a discovery document with an issuer and a jwks_uri", a.firstURL())
	}

	if document.Issuer != a.Issuer {
		return "", fmt.Errorf("%w: %.200q", ErrOtherIssuer, document.Issuer)
	}
	return document.KeysURL, nil
}

// get returns the body of a successful response, or its beginning if it is very long.
func (a Address) get(ctx context.Context, address string) (body []byte, err error) {
	if err := a.checkURL(address); err != nil {
		return nil, err
	}
	defer func() {
		if withURL, ok := errors.AsType[*url.Error](err); ok {
			err = withURL.Err
		}
		if err != nil {
			err = fmt.Errorf("%.200s: %w", withoutQuery(address), err)
		}
	}()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", "oncelog")
	req.Close = true // a kept connection could have died silently by the next refresh

	client := http.Client{CheckRedirect: a.checkRedirect}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the response has the status %d", resp.StatusCode)
	}
	return io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
}

func (a Address) checkRedirect(next *http.Request, earlier []*http.Request) error {
	if len(earlier) > maxRedirects {
		return http.ErrUseLastResponse
	}
	return a.checkURL(next.URL.String())
}
