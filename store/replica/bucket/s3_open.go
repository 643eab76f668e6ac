package bucket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// S3Options are the [Options] of [OpenS3].
type S3Options = Options

// amazonHost is the global endpoint of Amazon S3.
const amazonHost = "s3.amazonaws.com"

// OpenS3 returns the bucket with a URL such as s3://bucket/prefix. It sends no request, so it only fails if the URL or
// the options are wrong, or if there are no credentials.
func OpenS3(address string, o S3Options) (*S3, error) {
	at, err := parseLocation("s3", address)
	if err != nil {
		return nil, err
	}
	if strings.HasSuffix(at.bucket, "--x-s3") {
		return nil, fmt.Errorf("%s is a directory bucket of S3 Express, which cannot be used, "+
			"because its lists are not sorted; use a general purpose bucket", at.bucket)
	}

	given := cmp.Or(o.Endpoint, o.envValue("AWS_ENDPOINT_URL_S3"), o.envValue("AWS_ENDPOINT_URL"))
	endpoint, ok := parseEndpoint(cmp.Or(given, "https://"+amazonHost))
	if !ok || endpoint.Path != "" {
		return nil, errors.New("the bucket's endpoint must be https:// or http:// and a host, " +
			"without a user or a path, such as http://127.0.0.1:9000")
	}
	transport, err := newTransport(endpoint.Scheme == "https")
	if err != nil {
		return nil, err
	}

	s := &S3{bucketLocation: at}
	s.region = cmp.Or(o.Region, s3utils.GetRegionFromURL(*endpoint),
		o.envValue("AWS_REGION"), o.envValue("AWS_DEFAULT_REGION"), "us-east-1")
	if s.keys, err = o.newS3CredentialCache(transport); err != nil {
		return nil, err
	}

	options := &minio.Options{
		Creds:        credentials.New(s.keys),
		Region:       s.region,
		Secure:       endpoint.Scheme == "https",
		Transport:    s3ValidatingTransport{transport},
		BucketLookup: minio.BucketLookupPath,
		// MaxRetries counts attempts, so 1 disables the MinIO client's retries. The caller retries instead,
		// because it must handle failed writes that may have taken effect.
		MaxRetries: 1,
	}
	switch {
	case o.InHost:
		options.BucketLookup = minio.BucketLookupDNS
	case given == "":
		// On Amazon's default endpoint, use virtual-hosted-style URLs unless the bucket's name contains dots,
		// which Amazon's TLS certificate does not cover.
		options.BucketLookup = minio.BucketLookupAuto
	}

	if err := s.checkHostMatchesRegion(endpoint.Host, given != "", *options); err != nil {
		return nil, err
	}
	if s.core, err = s.newClient(endpoint.Host, given != "", options); err != nil {
		return nil, err
	}
	return s, nil
}

// newClient returns a MinIO client for host. explicitEndpoint is true if the user configured the endpoint.
func (s *S3) newClient(host string, explicitEndpoint bool, options *minio.Options) (*minio.Core, error) {
	core, err := minio.NewCore(host, options)
	if err != nil {
		return nil, fmt.Errorf("the bucket's endpoint: %w", err)
	}
	s.pinAmazonHost(core, host, explicitEndpoint)
	return core, nil
}

// checkHostMatchesRegion returns an error if the MinIO client would send requests to the wrong AWS region. The
// client silently falls back to us-east-1 for regions that it does not know. To see which host it has chosen,
// the check presigns a URL with dummy keys, which sends no request.
func (s *S3) checkHostMatchesRegion(host string, explicitEndpoint bool, options minio.Options) error {
	const fallback = ".us-east-1.amazonaws.com"
	if s.region == "us-east-1" || strings.HasSuffix(host, fallback) {
		return nil
	}

	options.Creds = credentials.NewStaticV4("unused", "unused", "")
	core, err := s.newClient(host, explicitEndpoint, &options)
	if err != nil {
		return err
	}

	switch signed, err := core.PresignedGetObject(context.Background(), s.bucket, "unused", time.Minute, nil); {
	case err != nil || !strings.HasSuffix(signed.Host, fallback):
		return err
	case strings.Contains(s.bucket, ".") && (host != amazonHost || ordinaryRegion.MatchString(s.region)):
		return fmt.Errorf("in the region %.64q, oncelog cannot reach a bucket with dots in its name; "+
			"check --bucket-region, or use a name without dots", s.region)
	}
	return fmt.Errorf("oncelog does not know Amazon's host for the region %.64q; "+
		"check --bucket-region, or give the region's address with --bucket-endpoint", s.region)
}

// ordinaryRegion matches the names of AWS regions other than government and sovereign clouds. All of them use
// the domain amazonaws.com, except those in China.
var ordinaryRegion = regexp.MustCompile(`^[a-z]{2}-[a-z]+-\d+$`)

// pinAmazonHost makes the MinIO client use the intended Amazon S3 host. By default, the client substitutes a
// host from its built-in region table, which can fail in two ways: a VPC's private DNS may not cover that
// dual-stack name, and unknown regions are mapped to us-east-1. Other object stores are not affected.
func (s *S3) pinAmazonHost(core *minio.Core, host string, explicitEndpoint bool) {
	core.SetS3EnableDualstack(!explicitEndpoint || strings.Contains(host, ".dualstack."))
	switch {
	case host != amazonHost:
	case !ordinaryRegion.MatchString(s.region) || strings.HasPrefix(s.region, "cn-"):
		return
	case explicitEndpoint:
		host = "s3." + s.region + ".amazonaws.com"
	default:
		host = "s3.dualstack." + s.region + ".amazonaws.com"
	}

	// SetS3TransferAccelerate is the MinIO client's only way to override an Amazon host, and has no other
	// effect. The client rejects the override for bucket names with dots, so those keep using its built-in
	// region table.
	if !strings.Contains(s.bucket, ".") {
		core.SetS3TransferAccelerate(host)
	}
}
