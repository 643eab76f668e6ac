package web_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

const proxyUser, proxyPassword = "anna", "secret"

// behindPassword does what nginx's auth_basic does.
func behindPassword(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != proxyUser || password != proxyPassword {
			w.Header().Set("WWW-Authenticate", `Basic realm="log"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		api.ServeHTTP(w, r)
	})
}

// openBookmark goes to a path, at an address that has the proxy's user name and password.
func (p *docsPage) openBookmark(path string) {
	p.tb.Helper()
	p.run(chromedp.Navigate(strings.Replace(p.url, "//", "//"+proxyUser+":"+proxyPassword+"@", 1) + path))
}

func TestStatusPageWorksWithAPasswordInItsAddress(t *testing.T) {
	testrun.Long(t)
	p := openBrowser(t, behindPassword(newAPI(t)))
	p.openBookmark("/")

	p.waitFor(`document.getElementById("live").dataset.state`)
	if got := eval[string](p, `document.getElementById("live").dataset.state`); got != "live" {
		t.Fatalf("the page's state is %q, want live", got)
	}
	p.waitFor(`document.getElementById("version").textContent`) // which is not part of the event stream

	if eval[bool](p, `document.body.innerText.includes("`+proxyPassword+`")`) {
		t.Error("the page shows the password, want it left out of the example commands")
	}
}

func TestDocsWorkWithAPasswordInTheirAddress(t *testing.T) {
	testrun.Long(t)
	p := openBrowser(t, behindPassword(newAPI(t)))
	p.openBookmark("/docs")
	p.waitFor(`document.querySelector(".opblock")`)

	response := p.tryOut("allocateProducer")
	response.check(t, "allocateProducer")
}
