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

// These S3 error codes mean that the credentials are expired or invalid, even when the HTTP status is 400.
var (
	expiredCodes = []string{"ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired"}
	deniedCodes  = []string{"InvalidToken", "InvalidTokenId", "InvalidSecurity"}
)

// unusableKeyCode matches the KMS error codes that persist until an operator fixes the encryption key. Other
// KMS errors, such as throttling, are transient.
var unusableKeyCode = regexp.MustCompile(
	`^KMS\.(KMS)?(Disabled|InvalidState|NotFound|InvalidKeyUsage|IncorrectKey|InvalidArn|AccessDenied)`)

// objectLockText matches the messages that Amazon S3 and MinIO return for an object protected by Object Lock.
// Their error codes alone do not identify that cause.
var objectLockText = regexp.MustCompile(`(?i)^ObjectLocked|protected by object lock|WORM protected`)

// translateError maps an error of the MinIO client to this package's errors, such as [ErrMissing], and adds
// advice for configuration mistakes.
func (s *S3) translateError(err error) error {
	response, ok := errors.AsType[minio.ErrorResponse](err)
	if !ok {
		return err
	}

	// Trust the error code only if the response contained S3's XML error document. The MinIO client synthesizes
	// NoSuchKey for any 404, including one from a misrouted proxy.
	fromS3 := response.XMLName.Local == "Error"
	text := response.Code + ": " + sanitizeMessage(response.Message)
	status, code := response.StatusCode, response.Code
	wrongRegion := status == 301 || code == minio.AuthorizationHeaderMalformed || code == minio.InvalidRegion ||
		code == "IllegalLocationConstraintException"

	switch {
	case status == 412:
		return ErrExists
	case wrongRegion && response.Region != "" && response.Region != s.region:
		return fmt.Errorf("%w: the bucket is in the region %.64s, not in %s; give --bucket-region %.64[2]s",
			ErrRefused, response.Region, s.region)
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
		return fmt.Errorf("%w with %s; the object has been archived: restore it, and remove the lifecycle rule",
			ErrRefused, text)
	case unusableKeyCode.MatchString(code):
		return fmt.Errorf("%w with %s; check the state and the policy of the bucket's KMS key", ErrRefused, text)
	case code == "RequestTimeTooSkewed":
		return fmt.Errorf("%w with %s; check this machine's clock", ErrRefused, text)
	case slices.Contains(expiredCodes, code):
		return s.keys.wrapWithRenewalError(fmt.Errorf("%w (%s)", ErrExpired, text))
	case status == 401 || status == 403 || slices.Contains(deniedCodes, code):
		return s.keys.wrapWithRenewalError(fmt.Errorf("%w (%s)", ErrDenied, text))
	}
	return errors.New(text)
}

// sanitizeMessage reduces a remote service's message to one line of at most 300 characters, and redacts any of
// the given secrets in it.
func sanitizeMessage(message string, secrets ...string) string {
	oneLine := strings.Join(strings.Fields(redactSecrets(message, secrets)), " ")
	return fmt.Sprintf("%.300s", strings.TrimSuffix(oneLine, "."))
}

// quotedSignature matches the secret sig parameter of an Azure SAS in a URL, even if the URL was
// percent-encoded several times.
var quotedSignature = regexp.MustCompile(`(?i)(sig(?:=|%(?:25)*3D))[^&\s"<…]+`)

func redactSecrets(text string, secrets []string) string {
	for _, secret := range secrets {
		// Redact the secret in three forms: literal, URL-encoded, and URL-decoded, which turns each + into a
		// space.
		if secret != "" {
			text = strings.NewReplacer(
				secret, "…",
				url.QueryEscape(secret), "…",
				strings.ReplaceAll(secret, "+", " "), "…",
			).Replace(text)
		}
	}
	return quotedSignature.ReplaceAllString(text, "${1}…")
}

// redactError removes secrets from an error's message. They can get there because net/http quotes a response
// that it cannot parse, and a wrong endpoint may echo the request.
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

// An objectMayExistError wraps [ErrExists] for an ambiguous response to a conditional write: either the object
// exists, or the write was refused. The caller must read the object to find out which.
type objectMayExistError struct{ text string }

func (objectMayExistError) Error() string { return ErrExists.Error() }

func (objectMayExistError) Unwrap() error { return ErrExists }

// IfMissing returns the error to report if a follow-up read finds no object. The conditional write then failed
// because the bucket refused it, and not because the name was taken.
func (e objectMayExistError) IfMissing() error { return fmt.Errorf("%w (%s)", ErrRefused, e.text) }

// translateCreateError turns [ErrLocked] from a conditional write into an error that says the object may
// already exist. A bucket with a retention policy may report the lock on an existing object before it evaluates
// the write's condition.
func translateCreateError(err error) error {
	if errors.Is(err, ErrLocked) {
		return objectMayExistError{err.Error()}
	}
	return err
}

// newTokenFetchError returns the error for a failure to obtain an access token.
func newTokenFetchError(why string) error {
	return errors.New("get a token for the bucket: " + sanitizeMessage(why))
}

// parseTokenErrorResponse converts the error response of a token service into an error. For the statuses 400,
// 401 and 403, the error wraps [ErrDenied].
func parseTokenErrorResponse(status int, body []byte) error {
	var errorBody struct { // the error response format of OAuth 2.0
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

// A requestRefusedError has its own message, but matches [ErrRefused] in errors.Is.
type requestRefusedError string

func (r requestRefusedError) Error() string { return string(r) }

func (requestRefusedError) Unwrap() error { return ErrRefused }
