package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"

	"github.com/oncelog/oncelog/store/textfile"
)

const (
	// renewInterval is how often a credentials file is read, and a renewal that has failed is tried again.
	renewInterval = time.Second
	// roleTimeout limits a request for the keys of a role.
	roleTimeout = 10 * time.Second
)

var errRoleAndFile = errors.New("give --bucket-role or --bucket-credentials-file, not both")

// credentialCache has the current keys for a bucket. It renews them in the background, and keeps the old ones for as long as that
// fails: a file that is half written, or a metadata service that is away for a moment, must not become an outage. It
// implements [credentials.Provider].
type credentialCache struct {
	fetch func() (credentials.Value, error) // nil: the keys never change

	mu       sync.Mutex
	keys     credentials.Value
	renewAt  time.Time
	renewing bool
	changed  bool  // since the client has retrieved the keys
	failure  error // of the last renewal
}

// newS3CredentialCache finds the credentials. It asks no metadata service yet.
func (o *Options) newS3CredentialCache(transport progressTransport) (*credentialCache, error) {
	switch {
	case o.Role && o.CredentialsFile != "":
		return nil, errRoleAndFile
	case o.Role:
		return &credentialCache{fetch: func() (credentials.Value, error) {
			keys, err := (&credentials.IAM{Client: transport.client(roleTimeout)}).RetrieveWithCredContext(nil)
			if err != nil {
				return keys, fmt.Errorf("get the credentials of the role: %w", err)
			}
			return keys, nil
		}}, nil
	case o.CredentialsFile != "":
		return newFileCredentialCache(o.CredentialsFile, cmp.Or(o.envValue("AWS_PROFILE"), "default"))
	}
	keys, complete := lookupAWSKeys(o.envValue)
	if !complete {
		return nil, errors.New("there are no credentials for the bucket; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give --bucket-credentials-file or --bucket-role")
	}
	return &credentialCache{keys: keys}, nil
}

// lookupAWSKeys takes keys from variables or from the settings of a profile.
func lookupAWSKeys(value func(name string) string) (keys credentials.Value, complete bool) {
	keys = credentials.Value{
		AccessKeyID: value("AWS_ACCESS_KEY_ID"), SecretAccessKey: value("AWS_SECRET_ACCESS_KEY"),
		SessionToken: value("AWS_SESSION_TOKEN"), SignerType: credentials.SignatureV4,
	}
	return keys, keys.AccessKeyID != "" && keys.SecretAccessKey != ""
}

func newFileCredentialCache(file, profile string) (*credentialCache, error) {
	keys, err := readCredentials(file, profile)
	if err != nil {
		return nil, err
	}
	c := &credentialCache{}
	c.recordRenewal(keys, nil)
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() { // a pipe can be read only once
		if absolute, err := filepath.Abs(file); err == nil { // the working directory may change
			file = absolute
		}
		c.fetch = func() (credentials.Value, error) { return readCredentials(file, profile) }
	}
	return c, nil
}

// readCredentials takes only keys from a profile. The client's own reader would also run programs and sign in elsewhere.
// The lines of a .env file, which has no sections, are the profile "default".
func readCredentials(file, profile string) (credentials.Value, error) {
	content, err := textfile.Read(file)
	if err != nil {
		return credentials.Value{}, fmt.Errorf("read the credentials for the bucket: %w", err)
	}
	parsed, err := ini.LoadSources(ini.LoadOptions{IgnoreInlineComment: true, IgnoreContinuation: true, PreserveSurroundedQuote: true}, content)
	if err != nil { // which would quote a line, and so perhaps a secret
		return credentials.Value{}, fmt.Errorf("%s is not a credentials file in AWS's format", file)
	}
	sections := []string{profile, "profile " + profile}
	if profile == "default" {
		sections = append(sections, ini.DefaultSection)
	}
	for _, section := range sections {
		settings := map[string]string{}
		for _, key := range parsed.Section(section).Keys() {
			settings[strings.ToUpper(strings.TrimPrefix(key.Name(), "export "))] = stripQuotesAndComment(key.Value())
		}
		if keys, complete := lookupAWSKeys(func(name string) string { return settings[name] }); complete {
			return keys, nil
		}
	}
	return credentials.Value{}, fmt.Errorf(
		"there are no credentials for the bucket in %s: it needs a section [%s] with aws_access_key_id and aws_secret_access_key", file, profile)
}

var trailingComment = regexp.MustCompile(`\s+[#;].*$`)

// stripQuotesAndComment returns a setting without quotes and without a comment after it.
func stripQuotesAndComment(value string) string {
	if bare := textfile.Unquote(value); bare != value {
		return bare
	}
	return textfile.Unquote(trailingComment.ReplaceAllString(value, ""))
}

// recordRenewal notes the result of a renewal. The caller holds mu, unless the keyring is new.
func (c *credentialCache) recordRenewal(keys credentials.Value, err error) {
	wait := renewInterval
	if c.failure = err; err == nil {
		c.keys, c.changed = keys, true
		if time.Now().Before(keys.Expiration) {
			wait = max(wait, time.Until(keys.Expiration)/5*4)
		}
	}
	c.renewAt = time.Now().Add(wait)
}

// hasValidKeys reports whether there are keys that have not expired. The caller holds mu.
func (c *credentialCache) hasValidKeys() bool {
	return c.keys.AccessKeyID != "" && (c.keys.Expiration.IsZero() || time.Now().Before(c.keys.Expiration))
}

// IsExpired is called before each request. It starts a renewal if one is due.
func (c *credentialCache) IsExpired() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.fetch != nil && c.hasValidKeys() && !c.renewing && !time.Now().Before(c.renewAt) {
		c.renewing = true
		go func() {
			keys, err := c.fetch()
			c.mu.Lock()
			defer c.mu.Unlock()
			c.recordRenewal(keys, err)
			c.renewing = false
		}()
	}
	return c.changed || !c.hasValidKeys()
}

// Retrieve returns the keys. It waits for new ones only if none are usable.
func (c *credentialCache) Retrieve() (credentials.Value, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.hasValidKeys() {
		if c.recordRenewal(c.fetch()); c.failure != nil && c.keys.AccessKeyID != "" {
			return credentials.Value{}, fmt.Errorf("%w, and there are no new ones: %w", ErrExpired, c.failure)
		} else if c.failure != nil {
			return credentials.Value{}, c.failure
		}
	}
	c.changed = false
	return c.keys, nil
}

// RetrieveWithCredContext is Retrieve.
func (c *credentialCache) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return c.Retrieve()
}

// renewSoon lets the next request start a renewal, because the keys were refused before their end.
func (c *credentialCache) renewSoon() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if soon := time.Now().Add(renewInterval); soon.Before(c.renewAt) {
		c.renewAt = soon
	}
}

// addRenewalFailure adds to a refusal of the keys why there are no newer ones.
func (c *credentialCache) addRenewalFailure(refusal error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil {
		return refusal
	}
	return fmt.Errorf("%w; they cannot be renewed: %w", refusal, c.failure)
}
