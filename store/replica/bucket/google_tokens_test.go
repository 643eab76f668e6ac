package bucket_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/store/replica/bucket"
)

var privateKey = sync.OnceValue(func() string {
	key, _ := rsa.GenerateKey(rand.Reader, 2048)
	der, _ := x509.MarshalPKCS8PrivateKey(key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
})

// serviceAccount returns the text of a key whose tokens come from a stub.
func serviceAccount(t *testing.T, tokens http.HandlerFunc) string {
	text, _ := json.MarshalIndent(map[string]string{
		"type": "service_account", "client_email": "oncelog@example.test", "private_key": privateKey(),
		"token_uri": startStub(t, tokens),
	}, "", "  ")
	return string(text)
}

func writeKeyFile(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "key.json")
	wantErr(t, os.WriteFile(file, []byte(text), 0o600), nil)
	return file
}

// numberedTokens issues the tokens 1, 2 and so on.
func numberedTokens(issued *atomic.Int64, seconds int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"access_token":"%d","token_type":"Bearer","expires_in":%d}`, issued.Add(1), seconds)
	}
}

func TestGoogleKeyAsPeopleSaveIt(t *testing.T) {
	t.Parallel()
	var issued atomic.Int64
	key := serviceAccount(t, numberedTokens(&issued, 3600))

	endpoint := startStub(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, `{"name":"log/1","size":"4"}`)
		const wantURL = "/upload/storage/v1/b/logs/o?ifGenerationMatch=0&name=log%2F1&uploadType=media"
		if r.URL.String() != wantURL {
			t.Errorf("got a request for %s, want %s", r.URL, wantURL)
		}
		if got, latest := r.Header.Get("Authorization"), fmt.Sprint("Bearer ", issued.Load()); got != latest {
			t.Errorf("Authorization = %q, want %q", got, latest)
		}
	})

	wide := "\xff\xfe" + strings.Join(strings.Split(key, ""), "\x00") + "\x00"
	for i, text := range []string{key, "\ufeff" + strings.ReplaceAll(key, "\n", "\r\n") + "\r\n", wide} {
		env := map[string]string{"GOOGLE_APPLICATION_CREDENTIALS": `"` + writeKeyFile(t, text) + "\"\r"}
		b := open(t, "gs://logs", bucket.Options{Endpoint: endpoint}, env)
		for range 2 {
			wantErr(t, b.Create(t.Context(), "log/1", []byte("slot")), nil)
		}
		if issued.Load() != int64(i+1) {
			t.Errorf("%d tokens were issued for %d buckets, want one each", issued.Load(), i+1)
		}
	}

	for text, message := range map[string]string{
		"":                                   "not a JSON object",
		"[default]\nkey = " + secret:         "not a JSON object",
		key[:len(key)/2]:                     "not a JSON object",
		`{"type":"external_account"}`:        `"external_account"`,
		`{"type":"authorized_user"}`:         `"authorized_user"`,
		strings.ReplaceAll(key, `\n`, `\\n`): "damaged",
		`{"type":"service_account","client_email":"a@b.test","private_key":"` + secret + `"}`: "damaged",
	} {
		_, err := bucket.Open("gs://logs", bucket.Options{Endpoint: endpoint, CredentialsFile: writeKeyFile(t, text)})
		wantMessage(t, err, message)
	}
}

func TestGoogleTokensAreRenewed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		seconds int
		refuse  bool
	}{"it expires": {1, false}, "it is refused before its end": {3600, true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var issued atomic.Int64
			var renewed atomic.Bool
			endpoint := startStub(t, func(w http.ResponseWriter, r *http.Request) {
				renewed.Store(r.Header.Get("Authorization") != "Bearer 1")
				if !renewed.Load() && c.refuse {
					googleError(401, "authError", "Invalid Credentials")(w, r)
					return
				}
				fmt.Fprint(w, `{"name":"log/1","size":"4"}`)
			})

			key := writeKeyFile(t, serviceAccount(t, numberedTokens(&issued, c.seconds)))
			b := open(t, "gs://logs", bucket.Options{Endpoint: endpoint, CredentialsFile: key}, nil)
			for deadline := time.Now().Add(time.Minute); !renewed.Load(); time.Sleep(50 * time.Millisecond) {
				err := b.Create(t.Context(), "log/1", []byte("slot"))
				if err != nil && !c.refuse || time.Now().After(deadline) {
					t.Fatalf("Create = %v after %d tokens, want success with a new token within a minute", err, issued.Load())
				}
			}
		})
	}
}

func TestGoogleIssuesNoToken(t *testing.T) {
	t.Parallel()
	endpoint := startStub(t, func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("got a request for %s, want none without a token", r.URL)
	})
	create := func(tokens http.HandlerFunc) error {
		o := bucket.Options{Endpoint: endpoint, CredentialsFile: writeKeyFile(t, serviceAccount(t, tokens))}
		return open(t, "gs://logs", o, nil).Create(t.Context(), "log/1", []byte("slot"))
	}

	err := create(plainError(400, `{"error":"invalid_grant","error_description":"Invalid JWT Signature."}`))
	wantErr(t, err, bucket.ErrDenied)
	wantMessage(t, err, "invalid_grant: Invalid JWT Signature")
	wantMessage(t, create(plainError(503, secret)), "get a token for the bucket: status 503")
}
