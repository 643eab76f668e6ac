package bucket

import (
	"errors"
	"net/http" //nolint:depguard // this package is an HTTP client of the object store
	"net/url"
	"regexp"
	"strings"
	"time"
)

// A sharedAccessSignature (SAS) is the set of query parameters that authorizes a request to Azure.
type sharedAccessSignature url.Values

// connectionString recognises an Azure connection string by its fields for the endpoint, the account name or
// the account key.
var connectionString = regexp.MustCompile(`(?i)(^|;)\s*(\w*Endpoint\w*|Account(Name|Key)|UseDevelopmentStorage)=`)

const connectionStringAdvice = "of a connection string, put the account's name into AZURE_STORAGE_ACCOUNT, " +
	"and the value of SharedAccessSignature into AZURE_STORAGE_SAS_TOKEN or that of AccountKey into AZURE_STORAGE_KEY"

// sasLabel matches the "SharedAccessSignature=" prefix that precedes a SAS in a connection string.
var sasLabel = regexp.MustCompile(`(?i)^SharedAccessSignature\s*[=: ]\s*`)

// parseSAS parses a shared access signature in any form that Azure's portal and CLI print: a bare query string,
// one prefixed with "?" or "SharedAccessSignature=", or a full URL.
func parseSAS(text string) (sharedAccessSignature, error) {
	// A full connection string is rejected because it also names an account, which may differ from the
	// configured one.
	if connectionString.MatchString(text) {
		return nil, errors.New("AZURE_STORAGE_SAS_TOKEN must be only a SAS; " + connectionStringAdvice)
	}

	text = strings.TrimSuffix(sasLabel.ReplaceAllString(text, ""), ";")
	if _, query, found := strings.Cut(text, "?"); found {
		text = query
	}

	// Repair two copy-and-paste mistakes. A literal + is a Base64 character of a signature that was already
	// URL-decoded, and must not become a space. &amp; appears when the token is copied from XML or HTML.
	values, err := url.ParseQuery(strings.NewReplacer("+", "%2B", "&amp;", "&").Replace(text))
	if err != nil || values.Get("sig") == "" {
		return nil, errors.New("AZURE_STORAGE_SAS_TOKEN is not a whole SAS, such as sv=…&sig=…; " +
			"in a shell, put it in quotes, because it has an &")
	}

	// In a request with a SAS, the api-version parameter selects the API version. Without it, Azure may use the
	// version with which the SAS was signed.
	values.Set("api-version", azureVersion)
	return sharedAccessSignature(values), nil
}

func (s sharedAccessSignature) signature() string { return url.Values(s).Get("sig") }

// expiry returns when the SAS expires. It returns the zero time if the SAS does not say, for example because a
// stored access policy defines the expiry.
func (s sharedAccessSignature) expiry() time.Time {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", time.DateOnly} {
		if t, err := time.Parse(layout, url.Values(s).Get("se")); err == nil {
			return t
		}
	}
	return time.Time{}
}

func (s sharedAccessSignature) expired() bool {
	end := s.expiry()
	return !end.IsZero() && time.Now().After(end)
}

// sasTransport adds the shared access signature (SAS) to each request's URL just before it is sent. Adding it
// this late keeps the secret out of the errors of the HTTP client and the SDK, which quote URLs.
type sasTransport struct {
	sas  sharedAccessSignature
	next http.RoundTripper
}

// RoundTrip implements [http.RoundTripper].
func (t sasTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	signed := request.Clone(request.Context())
	signed.URL.RawQuery = strings.TrimPrefix(signed.URL.RawQuery+"&"+url.Values(t.sas).Encode(), "&")
	response, err := t.next.RoundTrip(signed)
	if err == nil {
		response.Request = request
	}
	return response, err
}
