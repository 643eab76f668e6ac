package bucket_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

// No error may reveal a shared access signature or a key.
func TestOpenRefusesBadGoogleAndAzureOptions(t *testing.T) {
	t.Parallel()
	const local = "http://127.0.0.1:1"
	type o = bucket.Options
	onlyAccount := map[string]string{
		"AZURE_STORAGE_ACCOUNT": "acme", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": secret,
	}
	withSAS := func(token string) map[string]string { return withVariable(azureKey, "AZURE_STORAGE_SAS_TOKEN", token) }

	for _, c := range []struct {
		url  string
		o    o
		env  map[string]string
		want string
	}{
		{"gcs://logs", o{}, nil, "gs://bucket/prefix or az://container/prefix"},
		{"https://acme.blob.core.windows.net/logs?sig=" + secret, o{}, azureKey, "not the URL of a bucket"},
		{"gs://Logs", o{Endpoint: local}, nil, "not the name of a bucket"},
		{"gs://logs/a/../b", o{Endpoint: local}, nil, "cannot be a prefix"},
		{"gs://logs", o{}, onlyAccount, "GOOGLE_APPLICATION_CREDENTIALS"},
		{"gs://logs", o{Endpoint: local + "/storage/v1"}, nil, "without a user or a path"},
		{"gs://logs", o{Endpoint: local, Region: "eu"}, nil, "--bucket-region"},
		{"gs://logs", o{Endpoint: local, InHost: true}, nil, "--bucket-in-host"},
		{"gs://logs", o{Endpoint: local, Role: true, CredentialsFile: "key.json"}, nil, "not both"},
		{"gs://logs", o{Endpoint: local, CredentialsFile: "missing.json"}, nil, "missing.json"},
		{
			"gs://logs",
			o{Endpoint: local},
			withVariable(onlyAccount, "GOOGLE_APPLICATION_CREDENTIALS", `{"private_key":"`+secret+`"}`), "not the key itself",
		},
		{"gs://logs", o{Endpoint: local, CredentialsFile: strings.Repeat(secret, 400)}, nil, "not the key itself"},
		{"az://logs", o{Endpoint: local}, nil, "AZURE_STORAGE_ACCOUNT"},
		{"az://logs", o{Endpoint: local}, onlyAccount, "no credentials"},
		{"az://acme.blob.core.windows.net/logs", o{}, azureKey, "not the name of a container"},
		{"az://acme:a/" + secret + "@logs", o{}, azureKey, "not the name of a container"},
		{"az://logs/a?sig=" + secret, o{}, azureKey, "AZURE_STORAGE_SAS_TOKEN"},
		{"az://logs", o{Endpoint: local + "?sig=" + secret}, azureKey, "AZURE_STORAGE_SAS_TOKEN"},
		{"az://logs", o{Region: "eu"}, azureKey, "--bucket-region"},
		{"az://logs", o{InHost: true}, azureKey, "--bucket-in-host"},
		{"az://logs", o{CredentialsFile: "key"}, azureKey, "--bucket-credentials-file"},
		{"az://logs", o{Endpoint: "https://Acme-Secondary.blob.core.windows.net"}, azureKey, "-secondary"},
		{"az://logs", o{Endpoint: local + "/acme-secondary/"}, azureKey, "-secondary"},
		{"az://logs", o{}, withVariable(azureKey, "AZURE_STORAGE_ACCOUNT", "acme-secondary"), "-secondary"},
		{"az://logs", o{}, withVariable(azureKey, "AZURE_STORAGE_ACCOUNT", "AccountKey="+secret), "only the name"},
		{
			"az://logs",
			o{},
			withVariable(azureKey, "AZURE_STORAGE_KEY", "AccountName=acme;AccountKey="+secret),
			"only the value of AccountKey",
		},
		{"az://logs", o{}, withSAS("sp=" + secret), "put it in quotes"},
		{
			"az://logs",
			o{},
			withSAS("BlobEndpoint=https://a.test/;SharedAccessSignature=sig=" + secret),
			"the value of SharedAccessSignature",
		},
		{
			"az://logs",
			o{},
			withSAS("SharedAccessSignature=sig=" + secret + ";BlobEndpoint=https://a.test/"),
			"connection string",
		},
		{
			"az://logs",
			o{},
			map[string]string{"AZURE_STORAGE_CONNECTION_STRING": "AccountKey=" + secret},
			"into AZURE_STORAGE_KEY",
		},
		{"az://logs", o{Role: true}, withVariable(azureKey, "AZURE_FEDERATED_TOKEN_FILE", "token"), "AZURE_TENANT_ID"},
	} {
		c.o.Getenv = func(name string) string { return c.env[name] }
		b, err := bucket.Open(c.url, c.o)
		wantMessage(t, err, c.want)
		if b != nil {
			t.Errorf("%s: got a bucket, want nil", c.url)
		}
	}
}

// Taking a failure for ErrMissing would let a standby take over in the middle of the log. So a proxy's 404, or a 429,
// never proves that an object is missing or exists.
func TestGoogleAndAzureErrorsAreClassified(t *testing.T) {
	t.Parallel()
	calls := map[string]func(bucket.Bucket) error{
		"create": func(b bucket.Bucket) error { return b.Create(t.Context(), "log/1", []byte("slot")) },
		"get":    func(b bucket.Bucket) error { _, _, err := b.Get(t.Context(), "log/1"); return err },
		"list":   func(b bucket.Bucket) error { _, err := b.List(t.Context(), "log/", "", 1); return err },
		"delete": func(b bucket.Bucket) error { return b.Delete(t.Context(), "log/1") },
	}

	const all, uploader = "create get list delete", "X-GUploader-UploadID"
	for _, c := range []struct {
		scheme, calls string
		respond       http.HandlerFunc
		want          error // nil: none of the package's
		message       string
	}{
		{"gs", "create", googleError(412, "conditionNotMet", "Why."), bucket.ErrExists, ""},
		{"gs", "create", googleError(412, "orgPolicyConstraintFailed", "Why."), bucket.ErrRefused, "policy"},
		{
			"gs", "get list delete", googleError(412, "conditionNotMet", "It needs uniform access."), bucket.ErrRefused,
			"uniform access",
		},
		{"gs", "delete", googleError(403, "retentionPolicyNotMet", "Why."), bucket.ErrLocked, "Why"},
		{
			"gs", "delete", googleError(403, "forbidden", "Object 'x' is subject to bucket's retention policy"),
			bucket.ErrLocked, "'x'",
		},
		{
			"gs", "delete", googleError(403, "forbidden", "No storage.objects.delete on retention/hold."),
			bucket.ErrDenied, "delete",
		},
		{"gs", "create", googleError(403, "retentionPolicyNotMet", "Why."), bucket.ErrExists, ""},
		{"gs", all, googleError(429, "rateLimitExceeded", "Too fast."), nil, "429: Too fast"},
		{"gs", all, googleError(403, "rateLimitExceeded", "Too fast."), nil, "Too fast"},
		{"gs", all, googleError(403, "forbidden", "No storage.objects.get."), bucket.ErrDenied, "storage.objects.get"},
		{"gs", all, googleError(401, "required", "Anonymous."), bucket.ErrDenied, "none were sent"},
		{"gs", all, googleError(404, "notFound", "The specified bucket does not exist."), bucket.ErrNoBucket, ""},
		{"gs", "get", plainError(404, "The specified bucket does not exist.", uploader), bucket.ErrNoBucket, ""},
		{"gs", "get", plainError(404, "No such object: logs/a/b/log/1", uploader), bucket.ErrMissing, ""},
		{"gs", "get", plainError(403, "Anna lacks a right.", uploader), bucket.ErrDenied, "Anna"},
		{"gs", "get", plainError(404, "Not Found", uploader), nil, "404"},
		{"gs", "get", googleError(404, "notFound", "Not Found"), nil, "404"},
		{"gs", all, plainError(404, "No such object"), nil, "not as Google"},
		{"gs", all, plainError(404, `{"error":"no route"}`), nil, "not as Google"},
		{"gs", all, plainError(308, ""), nil, "308"},
		{"gs", "list", plainError(200, "<html>Sign in</html>"), nil, "list"},
		{"az", "create", azureError(409, "BlobAlreadyExists", ""), bucket.ErrExists, ""},
		{"az", "create", azureError(412, "ConditionNotMet", ""), bucket.ErrExists, ""},
		{"az", "create", azureError(409, "ContainerBeingDeleted", ""), nil, "ContainerBeingDeleted: Why"},
		{"az", "create", azureError(412, "LeaseIdMissing", ""), nil, "LeaseIdMissing"},
		{"az", "create", azureError(409, "BlobImmutableDueToPolicy", ""), bucket.ErrExists, ""},
		{"az", "delete", azureError(409, "BlobImmutableDueToPolicy", ""), bucket.ErrLocked, "BlobImmutableDueToPolicy"},
		{"az", "delete", azureError(409, "BlobImmutableDueToLegalHold", ""), bucket.ErrLocked, "LegalHold"},
		{
			"az", all,
			azureError(403, "AuthenticationFailed", "Signature not valid in the specified time frame: Start [Mon]"),
			bucket.ErrDenied, "Start [Mon]",
		},
		{
			"az", all,
			azureError(403, "AuthenticationFailed", "Signed expiry time [Mon] must be after signed start time"),
			bucket.ErrDenied, "[Mon]",
		},
		{"az", "get", azureError(404, "BlobNotFound", ""), bucket.ErrMissing, ""},
		{"az", "get", azureError(409, "BlobArchived", ""), bucket.ErrRefused, "archived"},
		{"az", all, azureError(404, "ContainerNotFound", ""), bucket.ErrNoBucket, ""},
		{"az", all, azureError(503, "ServerBusy", ""), nil, "ServerBusy"},
		{"az", all, azureError(400, "InvalidHeaderValue", ""), bucket.ErrRefused, "2026-02-06"},
		{
			"az", all, azureError(403, "AuthenticationFailed", "The MAC signature "+secret), bucket.ErrDenied,
			"AuthenticationFailed",
		},
		{"az", all, azureError(403, "AuthenticationFailed", "Request date header too old"), bucket.ErrRefused, "clock"},
		{"az", all, plainError(404, "no such route"), nil, "not as Azure"},
		{"az", all, plainError(409, ""), nil, "not as Azure"},
		{"az", "list", plainError(200, "<html>Sign in</html>"), nil, "list"},
	} {
		for call := range strings.FieldsSeq(c.calls) {
			var requests atomic.Int64
			err := calls[call](openCloudStub(t, c.scheme, func(w http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				c.respond(w, r)
			}))
			wantMessage(t, err, c.message)
			for _, known := range []error{
				bucket.ErrMissing, bucket.ErrNoBucket, bucket.ErrExists, bucket.ErrRefused, bucket.ErrDenied, bucket.ErrLocked,
			} {
				if errors.Is(err, known) != errors.Is(c.want, known) {
					t.Errorf("%s %s: got %v, want %v", c.scheme, call, err, c.want)
				}
			}
			if got := requests.Load(); got != 1 {
				t.Errorf("%s %s: sent %d requests, want 1", c.scheme, call, got)
			}
		}
	}
}

func TestListContinuesAfterEmptyPages(t *testing.T) {
	t.Parallel()
	pages := [][]string{{}, {"0", "1"}, {}, {"2"}, {"3", "4"}, {"5"}}
	for scheme, api := range map[string]struct{ from, token, item, between, page string }{
		"gs": {
			"startOffset", "pageToken", `{"name":"a/b/log/%s","size":"7"}`, ",",
			`{"kind":"storage#objects","items":[%s],"nextPageToken":"%s"}`,
		},
		"az": {
			"startFrom", "marker",
			"<Blob><Name>a/b/log/%s</Name><Properties><Content-Length>7</Content-Length></Properties></Blob>", "",
			"<EnumerationResults><Blobs>%s</Blobs><NextMarker>%s</NextMarker></EnumerationResults>",
		},
	} {
		b := openCloudStub(t, scheme, func(w http.ResponseWriter, r *http.Request) {
			query := r.URL.Query()
			if query.Get("prefix") != "a/b/log/" || !slices.Equal(query[api.from], []string{"a/b/log/1"}) {
				t.Errorf("%s: got a request for %s, want the prefix a/b/log/ and the start a/b/log/1", scheme, r.URL)
			}

			token := query.Get(api.token) // as long as the number of its page
			var items []string
			for _, name := range pages[len(token)] {
				items = append(items, fmt.Sprintf(api.item, name))
			}

			if token += "x"; len(token) == len(pages) {
				token = ""
			}
			fmt.Fprintf(w, api.page, strings.Join(items, api.between), token)
		})

		all := []bucket.Entry{
			{Name: "log/2", Size: 7}, {Name: "log/3", Size: 7}, {Name: "log/4", Size: 7}, {Name: "log/5", Size: 7},
		}
		for limit, wanted := range map[int][]bucket.Entry{2: all[:2], 9: all} {
			if got, err := b.List(t.Context(), "log/", "log/1", limit); err != nil || !slices.Equal(got, wanted) {
				t.Errorf("%s: List = %v, %v; want %v", scheme, got, err, wanted)
			}
		}
	}
}

func TestRangeIsRightEvenIfACloudIgnoresIt(t *testing.T) {
	t.Parallel()
	for _, scheme := range []string{"gs", "az"} {
		b := openCloudStub(t, scheme, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Etag", `"1"`)
			fmt.Fprint(w, "0123456789")
		})

		content, err := b.(rangeGetter).GetRange(t.Context(), "base/1", 7, 3)
		wantErr(t, err, nil)
		if got, _ := io.ReadAll(content); string(got) != "789" {
			t.Errorf("%s: got %q, want 789", scheme, got)
		}
		wantErr(t, content.Close(), nil)
	}
}

func TestAzureTakesASASAsPeopleTypeIt(t *testing.T) {
	t.Parallel()
	const token = "sv=2022-11-02&sp=rwdl&se=2999-01-02T03%3A04%3A05Z&sig=" + secret + "%2B%2F%3D"
	decoded, _ := url.PathUnescape(token)

	endpoint := startStub(t, func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		if r.URL.Path != "/acme/logs/log/1" {
			t.Errorf("got the path %s, want /acme/logs/log/1", r.URL.Path)
		}
		if q.Get("sig") != secret+"+/=" || q.Get("sv") != "2022-11-02" || r.Header.Get("Authorization") != "" {
			t.Errorf("got %s with %v, want the SAS unchanged and no Authorization", r.URL, r.Header)
		}
		versions := r.Header.Values("X-Ms-Version")
		if q.Get("api-version") != "2026-02-06" || !slices.Equal(versions, []string{"2026-02-06"}) {
			t.Errorf("got %s with X-Ms-Version %q, want the API version 2026-02-06 in both", r.URL, versions)
		}
		if r.Header.Get("If-None-Match") != "*" || r.Header.Get("Content-Md5") == "" {
			t.Errorf("got the headers %v, want If-None-Match: * and a Content-MD5", r.Header)
		}

		w.Header().Set("Etag", `"1"`)
		w.WriteHeader(http.StatusCreated)
	})

	for _, typed := range []string{
		token, "?" + token, `"` + token + "\"\r\n", " '?" + token + "' # until 2999",
		"https://acme.blob.core.windows.net/logs?" + token,
		"SharedAccessSignature=" + token, "sharedaccesssignature=?" + token + ";", token + " # ours", decoded,
		strings.ReplaceAll(token, "&", "&amp;"),
	} {
		env := withVariable(withVariable(azureKey, "AZURE_STORAGE_SAS_TOKEN", typed), "AZURE_STORAGE_ACCOUNT", `"Acme" `)
		b := open(t, "az://logs", bucket.Options{Endpoint: endpoint + "/acme/"}, env)
		wantErr(t, b.Create(t.Context(), "log/1", []byte("slot")), nil)
	}
}

func TestNoErrorShowsASAS(t *testing.T) {
	t.Parallel()
	expired := time.Now().Add(-time.Minute).UTC().Format(time.RFC3339)

	for message, c := range map[string]struct {
		expiry  string
		respond http.HandlerFunc
	}{
		"EOF":                        {"2999-01-02", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }},
		"refused the credentials":    {"2999-01-02", azureError(403, "AuthenticationFailed", secret)},
		"was valid until " + expired: {expired, azureError(403, "AuthenticationFailed", secret)},
		// The error quotes the line that is no status line.
		"/logs/": {"2999-01-02", func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.ReadAll(r.Body) // or the client may fail while it still sends
			conn, _, _ := http.NewResponseController(w).Hijack()
			defer conn.Close()
			fmt.Fprintf(conn, "%s %s HTTP/1.1\r\n\r\n", r.Method, r.URL)
		}},
		"escaped twice": {"2999-01-02", func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, "<Error><Code>X</Code><Message>escaped twice: %s</Message></Error>", url.QueryEscape(r.URL.RawQuery))
		}},
		"InvalidUri": {"2999-01-02", func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, "<Error><Code>InvalidUri</Code><Message><![CDATA[%s]]></Message></Error>", r.URL)
		}},
	} {
		env := withVariable(azureKey, "AZURE_STORAGE_SAS_TOKEN", "se="+c.expiry+"&sig="+secret+"%3D")
		b := open(t, "az://logs", bucket.Options{Endpoint: startStub(t, c.respond)}, env)
		wantMessage(t, b.Create(t.Context(), "log/1", []byte("slot")), message)
	}
}
