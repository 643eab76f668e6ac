package server_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"
)

func TestServerWorksInsideAnotherChiRouter(t *testing.T) {
	t.Parallel()
	const prefix = "/api/log"
	for name, embed := range map[string]func(outer chi.Router, s http.Handler){
		"Handle with StripPrefix": func(outer chi.Router, s http.Handler) {
			outer.Handle(prefix+"/*", http.StripPrefix(prefix, s))
		},
		"Route with StripPrefix": func(outer chi.Router, s http.Handler) {
			outer.Route("/api", func(r chi.Router) { r.Handle("/log/*", http.StripPrefix(prefix, s)) })
		},
		"Mount with StripPrefix": func(outer chi.Router, s http.Handler) {
			outer.Mount(prefix, http.StripPrefix(prefix, s))
		},
		"Mount": func(outer chi.Router, s http.Handler) { outer.Mount(prefix, s) },
		"Mount below a parameter with one of our names": func(outer chi.Router, s http.Handler) {
			outer.Route("/{partition}", func(r chi.Router) { r.Mount("/log", s) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			outer := chi.NewRouter()
			e := newBoltEnv(t).behind(outer, prefix)
			embed(outer, e.server)

			e.createTopic("t")
			e.doJSON("POST", "/topics/t/records/", "1", "Idempotency-Key: a/b%").wantStatus(200)
			e.get("/topics/t/keys/a%2Fb%25").wantStatus(200)
			e.do("HEAD", "/topics/t", "").wantStatus(200)
			e.do("DELETE", "/topics", "").wantStatus(405)
			e.get("/").wantStatus(200)
			e.get("/docs").wantStatus(200)
			e.get("/backup", "Sec-Fetch-Site: cross-site").wantBodyContains(`"code":"cross-origin"`)
		})
	}
}

func TestMountedServerKeepsThePrefixInResponses(t *testing.T) {
	t.Parallel()
	outer := chi.NewRouter()
	outer.Use(middleware.StripSlashes)
	e := newEnv(t).behind(outer, "/log")
	outer.Mount("/log", e.server)

	expectEqual(t, "/log/topics/t", e.doJSON("POST", "/topics/", `{"name":"t"}`).wantStatus(201).header.Get("Location"))
	e.get("/topics/u").wantBodyContains(`"instance":"/log/topics/u"`)
	e.get("/topics/u", "X-Forwarded-Prefix: /proxy/log").wantBodyContains(`"instance":"/proxy/log/topics/u"`)
}

func TestMountPointRedirectsToTheStatusPage(t *testing.T) {
	t.Parallel()
	outer := chi.NewRouter()
	outer.Mount("/api/log", newEnv(t).server)

	response := httptest.NewRecorder()
	outer.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), "GET", "http://localhost/api/log?a=1", nil))
	expectEqual(t, http.StatusTemporaryRedirect, response.Code)
	expectEqual(t, "./log/?a=1", response.Header().Get("Location"))
}

// behind returns a copy of e whose requests go to the given prefix of a host program's router.
func (e *env) behind(router http.Handler, prefix string) *env {
	host := httptest.NewServer(router)
	e.t.Cleanup(host.Close)

	embedded := e.unchecked()
	embedded.url = host.URL + prefix
	return embedded
}
