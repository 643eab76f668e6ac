package bucket

import (
	"context"
	"errors"
	"net/url"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
)

// A SAS must survive being written out and read again, since that is how it reaches Azure.
func FuzzSAS(f *testing.F) {
	f.Add("https://acme.blob.core.windows.net/logs?sv=2022-11-02&amp;se=2026-01-02&sig=a+b%2F%3D")
	f.Fuzz(func(t *testing.T, text string) {
		first, err := parseSAS(text)
		if err != nil {
			return
		}
		sent, err := url.ParseQuery(url.Values(first).Encode())
		if again := sharedAccessSignature(sent); err != nil || again.signature() == "" ||
			again.signature() != first.signature() || !again.expiry().Equal(first.expiry()) {
			t.Errorf("%v became %v, %v", first, again, err)
		}
	})
}

type identityFunc func() error

func (f identityFunc) GetToken(context.Context, policy.TokenRequestOptions) (azcore.AccessToken, error) {
	return azcore.AccessToken{}, f()
}

// Opening sends nothing, and the tokens come from a function, so no service for identities is asked.
func TestOnlyTheFirstTokenOfAManagedIdentityIsWaitedFor(t *testing.T) {
	t.Parallel()
	env := map[string]string{"AZURE_STORAGE_ACCOUNT": "acme", "AZURE_STORAGE_KEY": "a2V5"}
	for role, want := range map[bool]time.Duration{false: 0, true: identityRetryTimeout} {
		b, err := openAzure("az://logs", &Options{Role: role, Getenv: func(name string) string { return env[name] }})
		if err != nil {
			t.Fatal(err)
		}
		a := b.(*azureContainer)
		after := func(answer error) time.Duration {
			_, _ = errorTranslatingCredential{identityFunc(func() error { return answer }), &a.awaitsFirstToken}.GetToken(t.Context(), policy.TokenRequestOptions{})
			return a.Patience()
		}
		if away, back := after(errors.New("connection refused")), after(nil); away != want || back != 0 {
			t.Errorf("with role %t, it waits for %v, and after a token for %v", role, away, back)
		}
	}
}
