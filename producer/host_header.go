package producer

import (
	"fmt"
	"net/http"
	"net/url"
)

// maxRedirects is the limit of an [http.Client] that has no redirect policy.
const maxRedirects = 10

// useHostHeader prepares the client for a header Host from [WithHeader]. net/http ignores that name among a request's
// headers, and sends the field Request.Host instead.
func (c *Client) useHostHeader() error {
	c.host = c.header.Get("Host")
	if c.host == "" {
		return nil
	}
	if u, err := url.Parse("//" + c.host); err != nil || u.Host != c.host {
		return fmt.Errorf("producer: the header Host is %q, but it must be only a name and an optional port", c.host)
	}

	// The name belongs to the server's address. net/http would drop it at an absolute redirect to that address, and
	// keep it at a redirect to "//other.example".
	policy := c.http.CheckRedirect
	c.http.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		next.Host = ""
		if next.URL.Host == via[0].URL.Host {
			next.Host = c.host
		}

		if policy != nil {
			return policy(next, via)
		}
		if len(via) >= maxRedirects {
			return fmt.Errorf("stopped after %d redirects", maxRedirects)
		}
		return nil
	}
	return nil
}
