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

// Options say how to reach a bucket.
type Options struct {
	// Endpoint is an http or https URL, which only at Azure may have a path. "": the provider's own, but for S3 first
	// AWS_ENDPOINT_URL_S3 and AWS_ENDPOINT_URL.
	Endpoint string
	// InHost puts the bucket's name into the host instead of the path, as always for Amazon. It is only for S3.
	InHost bool
	// Region is the region to sign for, only for S3. "": that in the name of an endpoint at Amazon, else AWS_REGION, else
	// AWS_DEFAULT_REGION, else us-east-1.
	Region string
	// CredentialsFile has AWS's format for S3, and AWS_PROFILE chooses from it. It is read again while the bucket is in use.
	// "": AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN.
	//
	// For Google, it is the JSON key of a service account, and is read once. "": GOOGLE_APPLICATION_CREDENTIALS.
	//
	// Azure has none. It takes AZURE_STORAGE_ACCOUNT, and AZURE_STORAGE_SAS_TOKEN or else AZURE_STORAGE_KEY.
	CredentialsFile string
	// Role uses the role or the identity of the instance or the pod. Nothing else asks a metadata service.
	Role bool
	// Getenv reads the variables. Nil: os.Getenv.
	Getenv func(string) string
}

// envValue returns a variable without the white space and quotes that a .env file may have left around it.
func (o *Options) envValue(name string) string {
	if o.Getenv == nil {
		return textfile.Unquote(os.Getenv(name))
	}
	return textfile.Unquote(o.Getenv(name))
}

// rejectS3OnlyOptions fails if an option is set that only S3 has.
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
// az://container/prefix for Azure Blob Storage. It sends no request, so it only fails if the URL or the options are wrong,
// or if there are no credentials.
func Open(address string, o Options) (Bucket, error) {
	switch scheme, _, _ := strings.Cut(address, "://"); scheme {
	case "gs":
		return openGoogle(address, &o)
	case "az":
		return openAzure(address, &o)
	case "s3":
		s, err := OpenS3(address, o)
		if err != nil {
			return nil, err // not a nil *S3
		}
		return s, nil
	}
	return nil, fmt.Errorf("%q is not the URL of a bucket; write s3://bucket/prefix, gs://bucket/prefix or az://container/prefix", redactURL(address))
}

// urlSecretPattern matches the parts of a URL where other programs take a password or a SAS.
var urlSecretPattern = regexp.MustCompile(`[^/]*:[^/].*@|[?;].*`)

func redactURL(address string) string { return urlSecretPattern.ReplaceAllString(address, "…") }

// bucketLocation is a prefix in a bucket.
type bucketLocation struct {
	scheme, bucket string
	prefix         string // empty, or with a slash at its end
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
		return bucketLocation{}, fmt.Errorf("%q is not the URL of a bucket; write %s://bucket/prefix", redactURL(address), scheme)
	}
	// The URL is shown in logs and on the status page, so it must not carry a SAS. At S3, a store may exist under such a prefix.
	if scheme != "s3" && strings.Contains(rest, "?") {
		return bucketLocation{}, errors.New("the URL of a bucket takes no options after a ?; a SAS goes into AZURE_STORAGE_SAS_TOKEN")
	}
	name, prefix, _ := strings.Cut(rest, "/")
	shown, _, _ := strings.Cut(redactURL(rest), "/")
	switch {
	case scheme == "az" && !azureContainerName.MatchString(name):
		return bucketLocation{}, fmt.Errorf("%q is not the name of a container; write az://container/prefix, and give the account in AZURE_STORAGE_ACCOUNT", shown)
	case scheme == "gs" && !googleBucketName.MatchString(name),
		scheme == "s3" && (s3utils.CheckValidBucketName(name) != nil || strings.Contains(name, ":")):
		return bucketLocation{}, fmt.Errorf("%q is not the name of a bucket; write %s://bucket/prefix, and give a host with --bucket-endpoint", shown, scheme)
	}
	if prefix = strings.TrimSuffix(prefix, "/"); prefix == "" {
		return bucketLocation{scheme, name, ""}, nil
	}
	if path.Clean("/"+prefix) != "/"+prefix || s3utils.CheckValidObjectName(prefix) != nil {
		return bucketLocation{}, fmt.Errorf(`%q cannot be a prefix in a bucket: it must be UTF-8, and no part of it may be empty, "." or ".."`, prefix)
	}
	return bucketLocation{scheme, name, prefix + "/"}, nil
}

// parseEndpoint accepts an http or https URL without a user and a query, and removes the slashes at its end. If it does not,
// keep the text out of the error, because it may have a password or a SAS.
func parseEndpoint(text string) (*url.URL, bool) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" {
		return nil, false
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimRight(u.Path, "/")}, true
}
