package server_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/go-chi/chi/v5"
	"github.com/google/go-cmp/cmp"

	"github.com/oncelog/oncelog/server"
)

// pages are the routes that are served beside the API, and are not operations of it.
var pages = []string{
	"/", "/docs", "/problems", "/problems/{code}", "/static/{file}", "/openapi.json", "/openapi-3.0.json", "/openapi.yaml",
}

// isPage reports whether path matches one of the pages.
func isPage(path string) bool {
	return slices.ContainsFunc(pages, func(p string) bool {
		folder, _, open := strings.Cut(p, "{")
		return path == p || open && strings.HasPrefix(path, folder)
	})
}

// Postman takes an operation's first requirement, and sends no token if that is the empty one.
func TestTokenIsOptionalButComesFirst(t *testing.T) {
	t.Parallel()
	for path, item := range loadContract(t).doc.Paths.Map() {
		for method, operation := range item.Operations() {
			all := *operation.Security
			if len(all) > 0 && (len(all[0]) == 0 || len(all[len(all)-1]) > 0) {
				t.Errorf("%s %s: got the requirements %v, want the empty one last", method, path, all)
			}
		}
	}
}

// The served routes and the routes in the OpenAPI document are the same.
func TestRoutesAreDocumented(t *testing.T) {
	t.Parallel()
	s, err := server.New(server.Options{})
	if err != nil {
		t.Fatal(err)
	}

	var served []string
	err = chi.Walk(s.Routes(), func(method, route string, _ http.Handler, _ ...func(http.Handler) http.Handler) error {
		if !isPage(route) {
			served = append(served, method+" "+route)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}

	var documented []string
	for path, item := range loadContract(t).doc.Paths.Map() {
		for method := range item.Operations() {
			documented = append(documented, method+" "+path)
		}
	}

	slices.Sort(served)
	slices.Sort(documented)
	if d := cmp.Diff(documented, served); d != "" {
		t.Errorf("documented (-) and served (+) routes differ:\n%s", d)
	}
}
