package bucket

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/oncelog/oncelog/store/textfile"
)

// S3Options say how to reach a bucket.
type S3Options struct {
	// Endpoint is an http or https URL. "": AWS_ENDPOINT_URL_S3, else AWS_ENDPOINT_URL, else Amazon.
	Endpoint string
	// InHost puts the bucket's name into the host instead of the path, as always for Amazon.
	InHost bool
	// Region is the region to sign for. "": that in the name of an endpoint at Amazon, else AWS_REGION, else
	// AWS_DEFAULT_REGION, else us-east-1.
	Region string
	// CredentialsFile has AWS's format, and AWS_PROFILE chooses from it. It is read again while the bucket is in use.
	// "": AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN.
	CredentialsFile string
	// Role uses the role of the instance or the pod. Nothing else asks a metadata service.
	Role bool
	// Getenv reads the variables. Nil: os.Getenv.
	Getenv func(string) string
}

// variable returns a variable without the white space and quotes that a .env file may have left around it.
func (o *S3Options) variable(name string) string {
	if o.Getenv == nil {
		return textfile.Unquote(os.Getenv(name))
	}
	return textfile.Unquote(o.Getenv(name))
}

// amazonHost is Amazon's endpoint for all regions.
const amazonHost = "s3.amazonaws.com"

// OpenS3 returns the bucket with a URL such as s3://bucket/prefix. It sends no request, so it only fails if the URL or
// the options are wrong, or if there are no credentials.
func OpenS3(address string, o S3Options) (*S3, error) {
	name, prefix, err := parseURL(address)
	if err != nil {
		return nil, err
	}
	given := cmp.Or(o.Endpoint, o.variable("AWS_ENDPOINT_URL_S3"), o.variable("AWS_ENDPOINT_URL"))
	endpoint, err := url.Parse(cmp.Or(given, "https://"+amazonHost))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || endpoint.Host == "" ||
		endpoint.User != nil || strings.Trim(endpoint.Path, "/") != "" || endpoint.RawQuery != "" {
		// Without the URL, which may have a password.
		return nil, errors.New("the bucket's endpoint must be https:// or http:// and a host, without a user or a path, such as http://127.0.0.1:9000")
	}
	transport, err := newTransport(endpoint.Scheme == "https")
	if err != nil {
		return nil, err
	}
	s := &S3{bucket: name, prefix: prefix}
	s.region = cmp.Or(o.Region, s3utils.GetRegionFromURL(*endpoint), o.variable("AWS_REGION"), o.variable("AWS_DEFAULT_REGION"), "us-east-1")
	if s.keys, err = o.keyring(transport); err != nil {
		return nil, err
	}
	options := &minio.Options{
		Creds: credentials.New(s.keys), Region: s.region, Secure: endpoint.Scheme == "https", Transport: transport,
		BucketLookup: minio.BucketLookupPath,
		MaxRetries:   1, // attempts; the caller has to know about each
	}
	switch {
	case o.InHost:
		options.BucketLookup = minio.BucketLookupDNS
	case given == "":
		options.BucketLookup = minio.BucketLookupAuto // the host, unless the name has dots, which no certificate covers
	}
	if s.core, err = minio.NewCore(endpoint.Host, options); err != nil {
		return nil, fmt.Errorf("the bucket's endpoint: %w", err)
	}
	s.pinAmazonHost(endpoint.Host, given != "")
	return s, nil
}

// ordinaryRegion matches Amazon's regions that are neither for a government nor sovereign. All but China's are at
// amazonaws.com.
var ordinaryRegion = regexp.MustCompile(`^[a-z]{2}-[a-z]+-\d+$`)

// pinAmazonHost keeps the client from replacing a host at Amazon with one from its own table. That would be a dual-stack
// name, which the private DNS of a VPC may not cover, or that of us-east-1 for a region which the table lacks. For other
// object stores it does nothing.
func (s *S3) pinAmazonHost(host string, given bool) {
	s.core.SetS3EnableDualstack(!given || strings.Contains(host, ".dualstack."))
	switch {
	case host != amazonHost:
	case !ordinaryRegion.MatchString(s.region) || strings.HasPrefix(s.region, "cn-"):
		return
	case given:
		host = "s3." + s.region + ".amazonaws.com"
	default:
		host = "s3.dualstack." + s.region + ".amazonaws.com"
	}
	// This is the client's only way to set the host, and changes nothing else. It refuses names with dots, which are left to
	// the table.
	if !strings.Contains(s.bucket, ".") {
		s.core.SetS3TransferAccelerate(host)
	}
}

// parseURL returns the name of a bucket, and a prefix that is empty or ends with a slash.
func parseURL(address string) (name, prefix string, err error) {
	rest, ok := strings.CutPrefix(address, "s3://")
	if !ok {
		return "", "", fmt.Errorf("%q is not the URL of a bucket; write s3://bucket/prefix", address)
	}
	name, prefix, _ = strings.Cut(rest, "/")
	if err := s3utils.CheckValidBucketName(name); err != nil || strings.Contains(name, ":") {
		return "", "", fmt.Errorf("%q is not the name of a bucket; write s3://bucket/prefix, and give a host with --bucket-endpoint", name)
	}
	if strings.HasSuffix(name, "--x-s3") {
		return "", "", fmt.Errorf("%s is a directory bucket of S3 Express, which cannot be used, because its lists are not sorted; use a general purpose bucket", name)
	}
	if prefix = strings.TrimSuffix(prefix, "/"); prefix == "" {
		return name, "", nil
	}
	if path.Clean("/"+prefix) != "/"+prefix || s3utils.CheckValidObjectName(prefix) != nil {
		return "", "", fmt.Errorf(`%q cannot be a prefix in a bucket: it must be UTF-8, and no part of it may be empty, "." or ".."`, prefix)
	}
	return name, prefix + "/", nil
}
