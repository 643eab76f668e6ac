package bucket

import (
	"errors"
	"net/http" //nolint:depguard // this is the client's side of the object store's API
	"net/url"
	"regexp"
	"strings"
	"time"
)

// sharedAccessSignature is a shared access signature: the parameters that authorize a request to Azure.
type sharedAccessSignature url.Values

// connectionString matches the parts of a connection string that say where an account is, or have its key.
var connectionString = regexp.MustCompile(`(?i)(^|;)\s*(\w*Endpoint\w*|Account(Name|Key)|UseDevelopmentStorage)=`)

const connectionStringAdvice = "of a connection string, put the account's name into AZURE_STORAGE_ACCOUNT, and the value of SharedAccessSignature " +
	"into AZURE_STORAGE_SAS_TOKEN or that of AccountKey into AZURE_STORAGE_KEY"

// sasLabel matches the name that a SAS has in a connection string.
var sasLabel = regexp.MustCompile(`(?i)^SharedAccessSignature\s*[=: ]\s*`)

// parseSAS takes a SAS as Azure's portal and commands print it: bare, after a ? or its name, or at the end of a URL.
func parseSAS(text string) (sharedAccessSignature, error) {
	if connectionString.MatchString(text) { // it names an account too, which need not be the one that would be used
		return nil, errors.New("AZURE_STORAGE_SAS_TOKEN must be only a SAS; " + connectionStringAdvice)
	}
	text = strings.TrimSuffix(sasLabel.ReplaceAllString(text, ""), ";")
	if _, query, found := strings.Cut(text, "?"); found {
		text = query
	}
	// A + is a digit of the signature that somebody has decoded, and no space. &amp; comes from a copy out of XML or HTML.
	values, err := url.ParseQuery(strings.NewReplacer("+", "%2B", "&amp;", "&").Replace(text))
	if err != nil || values.Get("sig") == "" {
		return nil, errors.New("AZURE_STORAGE_SAS_TOKEN is not a whole SAS, such as sv=…&sig=…; in a shell, put it in quotes, because it has an &")
	}
	// With a SAS, this parameter chooses the version of the API. Without it, Azure may take that of the signature.
	values.Set("api-version", azureVersion)
	return sharedAccessSignature(values), nil
}

func (s sharedAccessSignature) signature() string { return url.Values(s).Get("sig") }

// expiry returns the zero time if the SAS does not tell it, as when a stored access policy has it.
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

// sasTransport adds a SAS to each request at the last moment. The errors of package http and of the SDK quote the URL, but
// thus never get to see the secret.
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
