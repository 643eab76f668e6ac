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
	// renewInterval is how often a credentials file is reread, and how soon a failed renewal of credentials is
	// retried.
	renewInterval = time.Second
	// roleTimeout is the timeout for fetching temporary credentials from a metadata service or a token service.
	roleTimeout = 10 * time.Second
)

var errRoleAndFile = errors.New("give --bucket-role or --bucket-credentials-file, not both")

// A credentialCache holds the current credentials for a bucket, and renews them in the background. It keeps the
// old credentials while renewal fails, so that a half-written file or a briefly unavailable metadata service
// does not cause an outage. It implements [credentials.Provider].
type credentialCache struct {
	fetch func() (credentials.Value, error) // obtains fresh credentials; nil if the credentials are static

	mu       sync.Mutex
	keys     credentials.Value
	renewAt  time.Time
	renewing bool
	changed  bool  // whether the credentials were renewed since the last call of Retrieve
	failure  error // error of the last renewal, or nil if it succeeded
}

// newS3CredentialCache selects the source of the S3 credentials: an IAM role, a credentials file or environment
// variables. It does not contact a metadata service yet.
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
		return nil, errors.New("there are no credentials for the bucket; " +
			"set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give --bucket-credentials-file or --bucket-role")
	}
	return &credentialCache{keys: keys}, nil
}

// lookupAWSKeys reads AWS credentials through value, which looks up an environment variable or a profile
// setting. complete reports whether both the access key ID and the secret key are set.
func lookupAWSKeys(value func(name string) string) (keys credentials.Value, complete bool) {
	keys = credentials.Value{
		AccessKeyID:     value("AWS_ACCESS_KEY_ID"),
		SecretAccessKey: value("AWS_SECRET_ACCESS_KEY"),
		SessionToken:    value("AWS_SESSION_TOKEN"),
		SignerType:      credentials.SignatureV4,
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

	// Only a regular credentials file is reread later, because a pipe can be read only once.
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
		// The working directory may change before the file is reread.
		if absolute, err := filepath.Abs(file); err == nil {
			file = absolute
		}
		c.fetch = func() (credentials.Value, error) { return readCredentials(file, profile) }
	}
	return c, nil
}

// readCredentials reads the static keys of a profile from an AWS credentials file. The MinIO client's own
// reader is avoided, because it would also run external programs and sign in to other services. A .env file,
// which has no sections, is treated as the profile "default".
func readCredentials(file, profile string) (credentials.Value, error) {
	content, err := textfile.Read(file)
	if err != nil {
		return credentials.Value{}, fmt.Errorf("read the credentials for the bucket: %w", err)
	}
	parsed, err := ini.LoadSources(ini.LoadOptions{
		IgnoreInlineComment:     true,
		IgnoreContinuation:      true,
		PreserveSurroundedQuote: true,
	}, content)
	// The parser's error is dropped, because it quotes a line of the file, which may contain a secret.
	if err != nil {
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
		"there are no credentials for the bucket in %s: "+
			"it needs a section [%s] with aws_access_key_id and aws_secret_access_key", file, profile)
}

var trailingComment = regexp.MustCompile(`\s+[#;].*$`)

// stripQuotesAndComment removes surrounding quotes and a trailing comment from a configuration value.
func stripQuotesAndComment(value string) string {
	if bare := textfile.Unquote(value); bare != value {
		return bare
	}
	return textfile.Unquote(trailingComment.ReplaceAllString(value, ""))
}

// recordRenewal stores the result of fetching credentials, and schedules the next renewal. Credentials that
// expire are renewed after 80% of their remaining lifetime. The caller must hold c.mu, unless c is not shared
// yet.
func (c *credentialCache) recordRenewal(keys credentials.Value, err error) {
	wait := renewInterval
	c.failure = err
	if err == nil {
		c.keys, c.changed = keys, true
		if time.Now().Before(keys.Expiration) {
			wait = max(wait, time.Until(keys.Expiration)/5*4)
		}
	}
	c.renewAt = time.Now().Add(wait)
}

// hasValidCredentials reports whether the cache holds credentials that have not expired. The caller must hold c.mu.
func (c *credentialCache) hasValidCredentials() bool {
	return c.keys.AccessKeyID != "" && (c.keys.Expiration.IsZero() || time.Now().Before(c.keys.Expiration))
}

// IsExpired reports whether the MinIO client must call Retrieve again. The client calls it before each request,
// so it also starts a background renewal if one is due.
func (c *credentialCache) IsExpired() bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	canRenew := c.fetch != nil && c.hasValidCredentials() && !c.renewing
	if canRenew && !time.Now().Before(c.renewAt) {
		c.renewing = true
		go func() {
			keys, err := c.fetch()
			c.mu.Lock()
			defer c.mu.Unlock()
			c.recordRenewal(keys, err)
			c.renewing = false
		}()
	}

	return c.changed || !c.hasValidCredentials()
}

// Retrieve returns the cached credentials. It blocks to fetch new ones only if they are missing or expired.
func (c *credentialCache) Retrieve() (credentials.Value, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if !c.hasValidCredentials() {
		c.recordRenewal(c.fetch())
		if c.failure != nil && c.keys.AccessKeyID != "" {
			return credentials.Value{}, fmt.Errorf("%w, and there are no new ones: %w", ErrExpired, c.failure)
		}
		if c.failure != nil {
			return credentials.Value{}, c.failure
		}
	}

	c.changed = false
	return c.keys, nil
}

// RetrieveWithCredContext implements [credentials.Provider] by calling Retrieve.
func (c *credentialCache) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	return c.Retrieve()
}

// renewSoon makes the next renewal due within renewInterval. It is called when the object store rejects
// credentials that have not expired yet.
func (c *credentialCache) renewSoon() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if soon := time.Now().Add(renewInterval); soon.Before(c.renewAt) {
		c.renewAt = soon
	}
}

// wrapWithRenewalError extends an error about rejected credentials with the reason why their last renewal failed,
// if it did.
func (c *credentialCache) wrapWithRenewalError(refusal error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil {
		return refusal
	}
	return fmt.Errorf("%w; they cannot be renewed: %w", refusal, c.failure)
}
