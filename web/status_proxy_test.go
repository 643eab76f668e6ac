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

func TestStatusPageAdvisesAReloadAfterAProxysSignInHasExpired(t *testing.T) {
	testrun.Long(t)
	for name, refuse := range map[string]http.Handler{
		"redirect": http.RedirectHandler("/problems", http.StatusFound), // which stands in for the sign-in page
		"401":      statusOnly(http.StatusUnauthorized),
		"403":      statusOnly(http.StatusForbidden),
	} {
		t.Run(name, func(t *testing.T) {
			proxy := http.NewServeMux()
			proxy.Handle("/", newAPI(t))
			proxy.Handle("/events", refuse)

			p := openBrowser(t, proxy)
			p.expectFailure("status of " + name)
			p.run(chromedp.Navigate(p.url + "/#/topics"))
			p.waitFor(`document.getElementById("sentence").textContent`)

			got := eval[string](p, `document.getElementById("verdict").innerText`)
			if !strings.Contains(strings.ToLower(got), "reload the page") || strings.Contains(got, "token") {
				t.Errorf("the page says %q, want the advice to reload it, and no word about a token", got)
			}
		})
	}
}

func statusOnly(status int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
}
