package bucket

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"time"

	"cloud.google.com/go/compute/metadata"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"
	"golang.org/x/oauth2/jwt"

	"github.com/oncelog/oncelog/store/textfile"
)

const googleScope = "https://www.googleapis.com/auth/devstorage.read_write"

// A googleTokenCache holds the current OAuth access token in a [credentialCache], which renews it in the
// background well before it expires. Package oauth2 would renew it during a request, and a failed renewal would
// fail that request although the old token is still valid.
type googleTokenCache struct {
	keys  *credentialCache // stores the access token in the AccessKeyID field of its credentials
	cache *credentials.Credentials
}

// loadGoogleCredentials returns a token cache for the machine's identity or for a service account key, or nil
// if neither is configured. It does not request a token yet.
func (o *Options) loadGoogleCredentials(transport progressTransport) (*googleTokenCache, error) {
	switch file := cmp.Or(o.CredentialsFile, o.envValue("GOOGLE_APPLICATION_CREDENTIALS")); {
	case o.Role && o.CredentialsFile != "":
		return nil, errRoleAndFile
	case o.Role:
		return newGoogleTokenCache(func() oauth2.TokenSource { return google.ComputeTokenSource("", googleScope) }), nil
	case file != "":
		key, err := readServiceAccountKey(file)
		if err != nil {
			return nil, err
		}
		return newGoogleTokenCache(func() oauth2.TokenSource {
			ctx := context.WithValue(context.Background(), oauth2.HTTPClient, transport.client(roleTimeout))
			return key.TokenSource(ctx)
		}), nil
	}
	return nil, nil // the caller decides whether missing credentials are an error
}

// newGoogleTokenCache returns a cache that calls source for every renewal. A reused oauth2.TokenSource would
// keep returning its old token until that expires.
func newGoogleTokenCache(source func() oauth2.TokenSource) *googleTokenCache {
	keys := &credentialCache{fetch: func() (credentials.Value, error) {
		token, err := source().Token()
		if refused, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
			return credentials.Value{}, parseTokenErrorResponse(refused.Response.StatusCode, refused.Body)
		}
		if refused, ok := errors.AsType[*metadata.Error](err); ok {
			return credentials.Value{}, parseTokenErrorResponse(refused.Code, []byte(refused.Message))
		}
		if err != nil {
			return credentials.Value{}, newTokenFetchError(err.Error())
		}
		if token.AccessToken == "" {
			return credentials.Value{}, newTokenFetchError("the answer has none")
		}

		return credentials.Value{
			AccessKeyID: token.AccessToken,
			Expiration:  cmp.Or(token.Expiry, time.Now().Add(time.Hour)),
		}, nil
	}}
	return &googleTokenCache{keys: keys, cache: credentials.New(keys)}
}

// currentToken returns the access token for a request. If t is nil, there are no credentials, and it returns
// "".
func (t *googleTokenCache) currentToken() (string, error) {
	if t == nil {
		return "", nil
	}
	keys, err := t.cache.GetWithContext(nil)
	return keys.AccessKeyID, err
}

// readServiceAccountKey reads the JSON key file of a service account. It rejects Google's other credential
// types, because some of them run programs or contact a metadata service. Its errors quote no secret from the
// file.
func readServiceAccountKey(file string) (*jwt.Config, error) {
	// Users sometimes pass the key itself, as JSON or Base64, instead of its file name. Reject that here,
	// because the error from opening such a "file" would print the secret key.
	if strings.Contains(file, "private_key") || len(file) > 1000 {
		return nil, errors.New(
			"GOOGLE_APPLICATION_CREDENTIALS and --bucket-credentials-file take the name of a file, not the key itself")
	}

	content, err := textfile.Read(file)
	if err != nil {
		return nil, fmt.Errorf("read the credentials for the bucket: %w", err)
	}

	var key struct{ Type string }
	if err := json.Unmarshal(content, &key); err != nil {
		return nil, fmt.Errorf("%s is not the JSON key of a service account: it is not a JSON object; "+
			"save the key as Google has issued it", file)
	}
	if key.Type != "service_account" {
		return nil, fmt.Errorf(`%s is not the JSON key of a service account: `+
			`its "type" is %.40q, not "service_account"; on Google's machines, --bucket-role needs no key`,
			file, key.Type)
	}

	config, err := google.JWTConfigFromJSON(content, googleScope)
	if err != nil || config.Email == "" || !isPrivateKey(config.PrivateKey) {
		return nil, fmt.Errorf(`the key in %s is damaged: `+
			`"client_email" or "private_key" is missing or cannot be read; save the key as Google has issued it`, file)
	}
	return config, nil
}

// isPrivateKey reports whether text is a PEM-encoded private key. The check makes a corrupt key fail clearly at
// startup, instead of looking like an unreachable bucket later.
func isPrivateKey(text []byte) bool {
	block, _ := pem.Decode(text)
	if block == nil {
		return false
	}
	if _, err := x509.ParsePKCS8PrivateKey(block.Bytes); err == nil {
		return true
	}
	_, err := x509.ParsePKCS1PrivateKey(block.Bytes)
	return err == nil
}
