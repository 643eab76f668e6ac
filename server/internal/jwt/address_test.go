package jwt

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/internal/jwt/jwttest"
)

func TestKeysComeOnlyOverTLSOrLoopback(t *testing.T) {
	t.Parallel()
	secure, local := Address{Issuer: "https://login.example"}, Address{Issuer: "http://localhost:8180/realms/shop"}
	for _, c := range []struct {
		from Address
		url  string
		want bool
	}{
		{secure, "https://keys.example/jwks", true},
		{secure, "http://keys.example/jwks", false},
		{secure, "http://127.0.0.1/jwks", false},
		{secure, "https://anna:secret@keys.example/jwks", false},
		{secure, "file:///etc/keys", false},
		{secure, "https:///keys", false},
		{local, "http://localhost:8180/keys", true},
		{local, "http://[::1]/keys", true},
		{local, "http://localhost.example/keys", false},
		{local, "http://192.0.2.1/keys", false},
		{local, "ftp://localhost/keys", false},
	} {
		if err := c.from.checkURL(c.url); (err == nil) != c.want {
			t.Errorf("%s refers to %s: got the error %v, want allowed: %t", c.from.Issuer, c.url, err, c.want)
		}

		redirect := httptest.NewRequest(http.MethodGet, c.url, nil)
		if err := c.from.checkRedirect(redirect, nil); (err == nil) != c.want {
			t.Errorf("%s redirects to %s: got the error %v, want allowed: %t", c.from.Issuer, c.url, err, c.want)
		}
	}
}

func TestMalformedURLOfKeysIsRefused(t *testing.T) {
	t.Parallel()
	err := Address{Issuer: "shop", KeysURL: "https://keys.example:port/jwks"}.Check()
	if err == nil || !strings.Contains(err.Error(), "not a URL") {
		t.Errorf("got the error %v, want one that says that this is not a URL", err)
	}
}

func TestFetch(t *testing.T) {
	t.Parallel()
	p := jwttest.StartProvider(t, jwttest.NewKey("k"))
	for _, a := range []Address{{Issuer: p.URL}, {Issuer: "shop", KeysURL: p.URL + "/keys"}} {
		if keys, err := a.Fetch(t.Context()); len(keys) != 1 || err != nil {
			t.Errorf("%+v gives %d keys and the error %v, want one key", a, len(keys), err)
		}
	}

	if _, err := (Address{Issuer: p.URL + "/"}).Fetch(t.Context()); !errors.Is(err, ErrOtherIssuer) {
		t.Errorf("an issuer with a further slash gives %v, want ErrOtherIssuer", err)
	}
	_, err := Address{KeysURL: p.URL + "/missing?apikey=secret"}.Fetch(t.Context())
	if err == nil || !strings.Contains(err.Error(), "404") || strings.Contains(err.Error(), "secret") {
		t.Errorf("a missing key set gives %v, want an error with the status and without the query", err)
	}
}

// The URLs that are refused lead to the provider itself, which would serve its keys there.
func TestFetchChecksEachURLThatItIsSentTo(t *testing.T) {
	t.Parallel()
	keySet := jwttest.KeySet(jwttest.NewKey("k").JWK())
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		refused := "http://anna:secret@" + r.Host + "/keys"
		switch r.URL.Path {
		case "/keys":
			w.Write(keySet)
		case "/moved":
			http.Redirect(w, r, refused, http.StatusFound)
		default:
			w.Write([]byte(`{"issuer":"http://` + r.Host + `","jwks_uri":"` + refused + `"}`))
		}
	}))
	defer provider.Close()

	for _, a := range []Address{{Issuer: provider.URL}, {KeysURL: provider.URL + "/moved"}} {
		if _, err := a.Fetch(t.Context()); err == nil || !strings.Contains(err.Error(), "password") {
			t.Errorf("%+v gives the error %v, want the URL refused", a, err)
		}
	}
}
