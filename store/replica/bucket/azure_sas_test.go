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
		again := sharedAccessSignature(sent)
		sameSignature := again.signature() != "" && again.signature() == first.signature()
		if err != nil || !sameSignature || !again.expiry().Equal(first.expiry()) {
			t.Errorf("a round trip gave %v, %v; want the signature and expiry of %v", again, err, first)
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
		patienceAfter := func(tokenErr error) time.Duration {
			credential := errorTranslatingCredential{identityFunc(func() error { return tokenErr }), &a.awaitsFirstToken}
			_, _ = credential.GetToken(t.Context(), policy.TokenRequestOptions{})
			return a.Patience()
		}

		if got := patienceAfter(errors.New("connection refused")); got != want {
			t.Errorf("role %t: before the first token, Patience = %v, want %v", role, got, want)
		}
		if got := patienceAfter(nil); got != 0 {
			t.Errorf("role %t: after the first token, Patience = %v, want 0", role, got)
		}
	}
}
