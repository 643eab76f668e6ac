package bucket

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/oncelog/oncelog/store/textfile"
)

// Options configures the endpoint and the credentials of a bucket.
type Options struct {
	// Endpoint is the http or https URL of the object store. It may include a path only for Azure. If it is
	// empty, the provider's public endpoint is used, except that S3 first tries AWS_ENDPOINT_URL_S3 and
	// AWS_ENDPOINT_URL.
	Endpoint string
	// InHost selects virtual-hosted-style S3 URLs, which have the bucket's name in the host instead of the
	// path. That is already the default if no endpoint is set. InHost applies only to S3.
	InHost bool
	// Region is the region for signing S3 requests. If it is empty, the region is taken from the host name of
	// an Amazon endpoint, then from AWS_REGION, then from AWS_DEFAULT_REGION, and defaults to us-east-1. It
	// applies only to S3.
	Region string
	// CredentialsFile is the path of a file with credentials.
	//
	// For S3, it is an AWS credentials file, in which AWS_PROFILE selects the profile. The file is reread while
	// the bucket is in use. If the path is empty, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
	// AWS_SESSION_TOKEN are used.
	//
	// For Google, it is the JSON key of a service account, and is read once. The default is
	// GOOGLE_APPLICATION_CREDENTIALS.
	//
	// For Azure, it must be empty. Azure uses AZURE_STORAGE_ACCOUNT with AZURE_STORAGE_SAS_TOKEN or else
	// AZURE_STORAGE_KEY.
	CredentialsFile string
	// Role authenticates with the IAM role or managed identity of the instance or pod. A metadata service is
	// contacted only if Role is set.
	Role bool
	// Getenv looks up environment variables. If it is nil, [os.Getenv] is used.
	Getenv func(string) string
}

// envValue returns an environment variable without the white space and quotes that a .env file may have left
// around it.
func (o *Options) envValue(name string) string {
	if o.Getenv == nil {
		return textfile.Unquote(os.Getenv(name))
	}
	return textfile.Unquote(o.Getenv(name))
}

// rejectS3OnlyOptions returns an error if an option that applies only to S3 is set for another provider.
func (o *Options) rejectS3OnlyOptions(scheme string) error {
	switch {
	case o.Region != "":
		return fmt.Errorf("--bucket-region is only for s3://, not for %s://", scheme)
	case o.InHost:
		return fmt.Errorf("--bucket-in-host is only for s3://, not for %s://", scheme)
	}
	return nil
}

// Open returns the bucket with a URL such as s3://bucket/prefix, gs://bucket/prefix for Google Cloud Storage, or
// az://container/prefix for Azure Blob Storage. It sends no request, so it only fails if the URL or the options are
// wrong, or if there are no credentials.
func Open(address string, o Options) (Bucket, error) {
	switch scheme, _, _ := strings.Cut(address, "://"); scheme {
	case "gs":
		return openGoogle(address, &o)
	case "az":
		return openAzure(address, &o)
	case "s3":
		s, err := OpenS3(address, o)
		if err != nil {
			return nil, err // returning s would yield a non-nil Bucket that holds a nil *S3
		}
		return s, nil
	}
	return nil, fmt.Errorf("%q is not the URL of a bucket; "+
		"write s3://bucket/prefix, gs://bucket/prefix or az://container/prefix", redactURL(address))
}

// urlSecretPattern matches the parts of a URL that may contain a password or an Azure SAS: the user
// information, and everything from a ? or ; on.
var urlSecretPattern = regexp.MustCompile(`[^/]*:[^/].*@|[?;].*`)

func redactURL(address string) string { return urlSecretPattern.ReplaceAllString(address, "…") }

// A bucketLocation is a parsed bucket URL of the form scheme://bucket/prefix.
type bucketLocation struct {
	scheme, bucket string
	prefix         string // prepended to every object name; either empty or ending in a slash
}

// String implements [Bucket].
func (l bucketLocation) String() string {
	return strings.TrimSuffix(l.scheme+"://"+l.bucket+"/"+l.prefix, "/")
}

var (
	googleBucketName   = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]+[a-z0-9]$`)
	azureContainerName = regexp.MustCompile(`^[a-z0-9][a-z0-9-]+[a-z0-9]$`)
)

func parseLocation(scheme, address string) (bucketLocation, error) {
	rest, ok := strings.CutPrefix(address, scheme+"://")
	if !ok {
		return bucketLocation{}, fmt.Errorf("%q is not the URL of a bucket; write %s://bucket/prefix",
			redactURL(address), scheme)
	}
	// Reject a query string, because it may be a secret Azure SAS, and the URL appears in logs and on the
	// status page. S3 is exempt, because an existing store may have a ? in its prefix.
	if scheme != "s3" && strings.Contains(rest, "?") {
		return bucketLocation{}, errors.New("the URL of a bucket takes no options after a ?; " +
			"a SAS goes into AZURE_STORAGE_SAS_TOKEN")
	}

	name, prefix, _ := strings.Cut(rest, "/")
	shown, _, _ := strings.Cut(redactURL(rest), "/")
	switch {
	case scheme == "az" && !azureContainerName.MatchString(name):
		return bucketLocation{}, fmt.Errorf("%q is not the name of a container; "+
			"write az://container/prefix, and give the account in AZURE_STORAGE_ACCOUNT", shown)
	case scheme == "gs" && !googleBucketName.MatchString(name),
		scheme == "s3" && (s3utils.CheckValidBucketName(name) != nil || strings.Contains(name, ":")):
		return bucketLocation{}, fmt.Errorf("%q is not the name of a bucket; "+
			"write %s://bucket/prefix, and give a host with --bucket-endpoint", shown, scheme)
	}

	if prefix = strings.TrimSuffix(prefix, "/"); prefix == "" {
		return bucketLocation{scheme, name, ""}, nil
	}
	if path.Clean("/"+prefix) != "/"+prefix || s3utils.CheckValidObjectName(prefix) != nil {
		return bucketLocation{}, fmt.Errorf(`%q cannot be a prefix in a bucket: `+
			`it must be UTF-8, and no part of it may be empty, "." or ".."`, prefix)
	}
	return bucketLocation{scheme, name, prefix + "/"}, nil
}

// parseEndpoint parses an http or https URL that has no user information and no query, and strips trailing
// slashes. If it returns false, the caller must not quote text in its error, because text may contain a
// password or a SAS.
func parseEndpoint(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, false
	}

	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	hasUserOrQuery := u.User != nil || u.RawQuery != ""
	if !isHTTP || u.Host == "" || hasUserOrQuery {
		return nil, false
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimRight(u.Path, "/")}, true
}
