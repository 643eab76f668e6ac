package push

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// TestGuardJudgesLiteralAddresses only compares addresses; nothing is dialed.
func TestGuardJudgesLiteralAddresses(t *testing.T) {
	t.Parallel()
	client := NewClient(&Guard{Allow: mustParsePrefixes("10.1.0.0/16", "fd00:1::/32")})
	for allowed, urls := range map[bool]string{
		true: `https://11.0.0.1 https://172.32.0.1 https://100.128.0.1 https://[2a00::1] https://[64:ff9b::b00:1] https://[::ffff:11.0.0.1]
			http://10.1.2.3:81 http://[::ffff:10.1.2.3] http://[fd00:1::1] https://shop.test http://shop.test`,
		false: `https://127.0.0.1 https://0.0.0.0 https://10.2.0.1 https://172.31.0.1 https://192.168.0.1 https://169.254.0.1 https://100.64.0.1
			https://224.0.0.1 https://240.0.0.1 https://255.255.255.255 https://198.18.0.1 https://192.0.2.1
			https://[::1] https://[::] https://[fe80::1%25eth0] https://[fd00:2::1] https://[ff02::1] https://[2001:db8::1] https://[2001::1]
			https://[::ffff:127.0.0.1] https://[::127.0.0.1] https://[64:ff9b::7f00:1] https://[64:ff9b:1::1] https://[2002:c0a8:1::1]
			https://127.1 https://2130706433 https://0x7f000001 https://0177.0.0.1 http://11.0.0.1`,
	} {
		for url := range strings.FieldsSeq(urls) {
			err := client.Check(target(t, url))
			if (err == nil) != allowed {
				t.Errorf("Check(%s) = %v, want allowed: %t", url, err, allowed)
			}
			if err != nil && !strings.Contains(err.Error(), "--push-allow") {
				t.Errorf("Check(%s) = %v, want the error to name --push-allow", url, err)
			}
		}
	}
}

func TestDialerChecksEachAddressAgain(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ url, resolved, dialed string }{
		{"https://shop.test", "10.0.0.1", ""},
		{"https://shop.test", "::ffff:10.0.0.1", ""},
		{"https://shop.test", "10.0.0.1 11.0.0.1 2a00::1", "11.0.0.1:443 [2a00::1]:443"},
		{"http://shop.test", "11.0.0.1", ""},
		{"http://shop.test:81", "11.0.0.1 10.1.0.1", "10.1.0.1:81"},
		{"https://10.0.0.1", "", ""}, // it was allowed when the push was set
	} {
		var dialed []string
		client := NewClient(&Guard{
			Allow: mustParsePrefixes("10.1.0.0/16"),
			Resolve: func(context.Context, string) (all []netip.Addr, _ error) {
				for a := range strings.FieldsSeq(c.resolved) {
					all = append(all, netip.MustParseAddr(a))
				}
				return all, nil
			},
			Dial: func(_ context.Context, _, address string) (net.Conn, error) {
				dialed = append(dialed, address)
				return nil, errors.New("this dialer connects to nothing")
			},
		})

		a := client.post(t.Context(), target(t, c.url), &Name{}, &Record{}, "")
		if !slices.Equal(dialed, strings.Fields(c.dialed)) {
			t.Errorf("%+v: dialed %q, want %q", c, dialed, c.dialed)
		}
		if refused := c.dialed == ""; strings.Contains(a.Error, "--push-allow") != refused {
			t.Errorf("%+v: got the error %q, want it to name --push-allow: %t", c, a.Error, refused)
		}
		if a.Counts() {
			t.Errorf("%+v: the attempt %+v counts against the record, want it not to", c, a)
		}
	}
}

func TestErrorsShowNoSecret(t *testing.T) {
	t.Parallel()
	echo := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		conn.Write([]byte(r.RequestURI + "\r\n\r\n"))
	}))
	defer echo.Close()
	client := NewClient(&Guard{Allow: mustParsePrefixes("127.0.0.1/32")})

	a := client.post(t.Context(), target(t, echo.URL+"/hidden"), &Name{}, &Record{}, "")
	if a.Error == "" || strings.Contains(a.Error, "hidden") {
		t.Errorf("got the attempt %+v, want an error without the URL's path", a)
	}
}

func FuzzRetryAfter(f *testing.F) {
	for _, seed := range []string{"1", "-1", "99999999999999999999", "Wed, 21 Oct 2099 07:28:00 GMT", "Mon Jan  2 15:04:05 2006"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		if d := parseRetryAfter(value, time.Now()); d < 0 || d > time.Hour {
			t.Errorf("parseRetryAfter(%q) = %v, want from 0 to an hour", value, d)
		}
	})
}
