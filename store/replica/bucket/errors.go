package bucket

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
)

// errNotImplemented means that the object store lacks a part of S3's API.
var errNotImplemented = fmt.Errorf("%w, because the object store lacks a part of S3's API", ErrRefused)

// Codes of S3's errors that concern the credentials, although their status is 400.
var (
	expiredCodes = []string{"ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired"}
	deniedCodes  = []string{"InvalidToken", "InvalidTokenId", "InvalidSecurity"}
)

// unusableKeyCode matches the errors of KMS that last until somebody acts. The others, such as throttling, pass.
var unusableKeyCode = regexp.MustCompile(`^KMS\.(KMS)?(Disabled|InvalidState|NotFound|InvalidKeyUsage|IncorrectKey|InvalidArn|AccessDenied)`)

// objectLockText matches what Amazon and MinIO say of an object under Object Lock. Their codes do not tell.
var objectLockText = regexp.MustCompile(`(?i)^ObjectLocked|protected by object lock|WORM protected`)

// translateError gives the client's errors their meaning.
func (s *S3) translateError(err error) error {
	response, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return err
	}
	// The client makes up NoSuchKey for any 404, also for that of a proxy which has lost its way to the bucket.
	fromS3 := response.XMLName.Local == "Error"
	text := response.Code + ": " + sanitizeMessage(response.Message)
	status, code := response.StatusCode, response.Code
	wrongRegion := status == 301 || code == minio.AuthorizationHeaderMalformed || code == minio.InvalidRegion || code == "IllegalLocationConstraintException"
	switch {
	case status == 412:
		return ErrExists
	case wrongRegion && response.Region != "" && response.Region != s.region:
		return fmt.Errorf("%w: the bucket is in the region %.64s, not in %s; give --bucket-region %.64[2]s", ErrRefused, response.Region, s.region)
	case status == 501 || code == minio.NotImplemented:
		return fmt.Errorf("%w (%s)", errNotImplemented, text)
	case fromS3 && objectLockText.MatchString(code+response.Message):
		return newRetentionLockError(text)
	case !fromS3:
		return newUnexpectedResponseError(providerS3, status)
	case code == minio.NoSuchKey:
		return ErrMissing
	case code == minio.NoSuchBucket:
		return ErrNoBucket
	case wrongRegion:
		return fmt.Errorf("%w with %s; check --bucket-region and --bucket-endpoint", ErrRefused, text)
	case code == "InvalidObjectState":
		return fmt.Errorf("%w with %s; the object has been archived: restore it, and remove the lifecycle rule", ErrRefused, text)
	case unusableKeyCode.MatchString(code):
		return fmt.Errorf("%w with %s; check the state and the policy of the bucket's KMS key", ErrRefused, text)
	case code == "RequestTimeTooSkewed":
		return fmt.Errorf("%w with %s; check this machine's clock", ErrRefused, text)
	case slices.Contains(expiredCodes, code):
		return s.keys.addRenewalFailure(fmt.Errorf("%w (%s)", ErrExpired, text))
	case status == 401 || status == 403 || slices.Contains(deniedCodes, code):
		return s.keys.addRenewalFailure(fmt.Errorf("%w (%s)", ErrDenied, text))
	}
	return errors.New(text)
}

// sanitizeMessage makes one short line of what another program has said, and leaves out the secrets, which that may have quoted.
func sanitizeMessage(message string, secrets ...string) string {
	return fmt.Sprintf("%.300s", strings.TrimSuffix(strings.Join(strings.Fields(redactSecrets(message, secrets)), " "), "."))
}

// quotedSignature matches the secret of a SAS in a URL, however often that has been escaped.
var quotedSignature = regexp.MustCompile(`(?i)(sig(?:=|%(?:25)*3D))[^&\s"<…]+`)

func redactSecrets(text string, secrets []string) string {
	for _, secret := range secrets {
		if secret != "" { // whoever decodes a + makes a space of it
			text = strings.NewReplacer(secret, "…", url.QueryEscape(secret), "…", strings.ReplaceAll(secret, "+", " "), "…").Replace(text)
		}
	}
	return quotedSignature.ReplaceAllString(text, "${1}…")
}

// redactError takes secrets out of an error. Package http quotes an answer that it cannot parse, and an endpoint that is no
// object store may send the request back.
func redactError(err error, secrets ...string) error {
	if err == nil {
		return nil
	}
	if text := redactSecrets(err.Error(), secrets); text != err.Error() {
		return errors.New(text)
	}
	return err
}

func newRetentionLockError(text string) error { return fmt.Errorf("%w (%s)", ErrLocked, text) }

// maybeExistsError is the [ErrExists] for an answer that can also be a refusal. Only a read tells which it was.
type maybeExistsError struct{ text string }

func (maybeExistsError) Error() string { return ErrExists.Error() }

func (maybeExistsError) Unwrap() error { return ErrExists }

// IfMissing returns what the answer means if there is no such object.
func (e maybeExistsError) IfMissing() error { return fmt.Errorf("%w (%s)", ErrRefused, e.text) }

// translateCreateError is for the result of a conditional write. A locked bucket may name the lock before it looks at the condition.
func translateCreateError(err error) error {
	if errors.Is(err, ErrLocked) {
		return maybeExistsError{err.Error()}
	}
	return err
}

// newTokenFetchError is the error for an access token that could not be had.
func newTokenFetchError(why string) error {
	return errors.New("get a token for the bucket: " + sanitizeMessage(why))
}

// parseTokenErrorResponse is noToken for the answer of a service that issues tokens.
func parseTokenErrorResponse(status int, body []byte) error {
	var errorBody struct { // as in OAuth 2.0
		Error       string `json:"error"`
		Description string `json:"error_description"`
	}
	text := fmt.Sprint("status ", status)
	if json.Unmarshal(body, &errorBody) == nil && errorBody.Error != "" {
		text = sanitizeMessage(errorBody.Error + ": " + errorBody.Description)
	}
	if status == 400 || status == 401 || status == 403 {
		return fmt.Errorf("%w (no token is issued for them: %s)", ErrDenied, text)
	}
	return newTokenFetchError(text)
}

// refusedError is a kind of [ErrRefused].
type refusedError string

func (r refusedError) Error() string { return string(r) }

func (refusedError) Unwrap() error { return ErrRefused }
