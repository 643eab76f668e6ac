package bucket

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// No test in this file opens a connection.

func init() { partRetryDelay = time.Millisecond }

func TestEndpointAndRegion(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		options         S3Options
		variables       string
		address, region string
	}{
		{S3Options{}, "", "https://logs.s3.dualstack.us-east-1.amazonaws.com/", "us-east-1"},
		{
			S3Options{},
			"AWS_REGION= AWS_DEFAULT_REGION=eu-west-1",
			"https://logs.s3.dualstack.eu-west-1.amazonaws.com/", "eu-west-1",
		},
		{
			S3Options{},
			"AWS_REGION='xx-new-9'\r AWS_DEFAULT_REGION=eu-west-1",
			"https://logs.s3.dualstack.xx-new-9.amazonaws.com/", "xx-new-9",
		},
		{
			S3Options{Region: "cn-north-1"},
			"AWS_REGION=eu-west-1",
			"https://logs.s3.dualstack.cn-north-1.amazonaws.com.cn/", "cn-north-1",
		},
		{
			S3Options{Endpoint: "https://s3.xx-new-9.amazonaws.com"},
			"AWS_REGION=us-east-1",
			"https://s3.xx-new-9.amazonaws.com/logs/", "xx-new-9",
		},
		{
			S3Options{Endpoint: "https://s3.eu-west-1.amazonaws.com", InHost: true},
			"",
			"https://logs.s3.eu-west-1.amazonaws.com/", "eu-west-1",
		},
		{
			S3Options{Endpoint: "https://s3.amazonaws.com"},
			"AWS_REGION=eu-west-1",
			"https://s3.eu-west-1.amazonaws.com/logs/", "eu-west-1",
		},
		{
			S3Options{},
			`AWS_ENDPOINT_URL=https://all.test AWS_ENDPOINT_URL_S3="https://s3.test" AWS_REGION=auto`,
			"https://s3.test/logs/", "auto",
		},
		{S3Options{}, `AWS_ENDPOINT_URL=https://all.test AWS_ENDPOINT_URL_S3=""`, "https://all.test/logs/", "us-east-1"},
		{
			S3Options{Endpoint: "http://flag.test:9000"},
			"AWS_ENDPOINT_URL_S3=https://s3.test",
			"http://flag.test:9000/logs/", "us-east-1",
		},
	} {
		variables := map[string]string{
			"AWS_ACCESS_KEY_ID": ` "id" `, "AWS_SECRET_ACCESS_KEY": "secret\n", "AWS_SESSION_TOKEN": `""`,
		}
		for setting := range strings.SplitSeq(c.variables, " ") {
			name, value, _ := strings.Cut(setting, "=")
			variables[name] = value
		}

		c.options.Getenv = func(name string) string { return variables[name] }
		s, err := OpenS3("s3://logs", c.options)
		if err != nil {
			t.Fatal(err)
		}

		signed, err := s.core.PresignedGetObject(t.Context(), s.bucket, "x", time.Minute, nil)
		if err != nil || !strings.HasPrefix(signed.String(), c.address+"x?") ||
			strings.Split(signed.Query().Get("X-Amz-Credential"), "/")[2] != c.region {
			t.Errorf("endpoint %q with %q: signed %s, %v; want the address %s and the region %s",
				c.options.Endpoint, c.variables, signed, err, c.address, c.region)
		}
		if k := s.keys.keys; k.AccessKeyID != "id" || k.SecretAccessKey != "secret" || k.SessionToken != "" {
			t.Errorf("the keys are %+v, want id and secret without a session token", k)
		}
	}
}

func TestCredentialsAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "credentials")
	for text, profile := range map[string]string{
		"[default]\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=a/b#c+=":                                      "default",
		"\ufeff# ours\r\n[default]\r\naws_access_key_id = \"id\" # Anna\r\naws_secret_access_key = 'a/b#c+='": "default",
		"[default] ; ours\n  aws_access_key_id: id\t# Anna\n  aws_secret_access_key = “a/b#c+=” ; new\n":      "default",
		"export AWS_ACCESS_KEY_ID=\"id\"\nexport AWS_SECRET_ACCESS_KEY=a/b#c+= \nAWS_SESSION_TOKEN=\n":        "default",
		"[default]\naws_session_token=no\n[profile b]\naws_access_key_id=id\naws_secret_access_key=a/b#c+=\n": "b",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		k, err := readCredentials(file, profile)
		if err != nil || k.AccessKeyID != "id" || k.SecretAccessKey != "a/b#c+=" || k.SessionToken != "" {
			t.Errorf("%q: got %+v, %v; want id and a/b#c+= without a session token", text, k, err)
		}
		if k, err := readCredentials(file, profile+".other"); err == nil {
			t.Errorf("%q: a missing profile has the keys %+v, want an error", text, k)
		}
	}
}

func TestKeysOfARoleLastUntilTheyExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var away atomic.Bool
		var fetches atomic.Int64
		client := credentials.New(&credentialCache{fetch: func() (credentials.Value, error) {
			fetches.Add(1)
			if away.Load() {
				return credentials.Value{}, errors.New("no answer")
			}
			return credentials.Value{AccessKeyID: "id", Expiration: time.Now().Add(time.Hour)}, nil
		}})

		getKeysAfter := func(d time.Duration) error {
			time.Sleep(d)
			_, err := client.GetWithContext(nil)
			synctest.Wait()
			return err
		}

		if err := errors.Join(getKeysAfter(0), getKeysAfter(47*time.Minute)); err != nil || fetches.Load() != 1 {
			t.Fatalf("while the keys are fresh: got %v after %d requests, want success after 1", err, fetches.Load())
		}

		away.Store(true)
		if err := errors.Join(getKeysAfter(2*time.Minute), getKeysAfter(10*time.Minute)); err != nil || fetches.Load() != 3 {
			t.Fatalf("while the keys cannot be renewed: got %v after %d requests, want success after 3", err, fetches.Load())
		}
		if err := getKeysAfter(2 * time.Minute); !errors.Is(err, ErrExpired) {
			t.Errorf("after the keys have expired: got %v, want ErrExpired", err)
		}

		away.Store(false)
		if err := getKeysAfter(0); err != nil {
			t.Errorf("once the keys can be renewed: got %v, want success", err)
		}
	})
}

func TestUnknownRegionDoesNotGoToAnother(t *testing.T) {
	t.Parallel()
	keys := map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
	for _, c := range []struct{ name, region, endpoint, refusal string }{
		{"logs", "eusc-de-east-1", "", "--bucket-endpoint"},
		{"logs", "cn-new-9", "https://s3.amazonaws.com", "--bucket-endpoint"},
		{"our.logs", "xx-new-9", "", "without dots"},
		{"our.logs", "", "https://s3.xx-new-9.amazonaws.com", "without dots"},
		{"our.logs", "eusc-de-east-1", "https://s3.eusc-de-east-1.amazonaws.eu", ""},
		{"our.logs", "eu-west-1", "", ""},
		{"logs", "us-gov-west-1", "", ""},
	} {
		_, err := OpenS3("s3://"+c.name, S3Options{
			Region: c.region, Endpoint: c.endpoint, Getenv: func(name string) string { return keys[name] },
		})
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("bucket %s in region %q at %q: got %v, want the refusal %q", c.name, c.region, c.endpoint, err, c.refusal)
		}
	}
}
