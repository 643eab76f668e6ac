// Package web serves the browser UI: the status page, the API documentation, and the pages that explain the
// problem (error) codes. Templates are rendered at startup, and scripts and styles are served as written,
// without a build step. The pages load nothing from other servers, and their links are relative, so they work
// under any path prefix.
//
// Start reading at [Load] and [Pages.ServeHTTP] in web.go. The scripts of the status page are in static/status.
//
// The files in static/swagger-ui and static/fonts are unmodified third-party work, with their licenses beside
// them.
//
// This package is an implementation detail of oncelog, and can change in any release.
package web

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"

	"github.com/oncelog/oncelog/openapi/spec"
)

//go:embed static
var static embed.FS

//go:embed templates
var templates embed.FS

// contentSecurityPolicy restricts the HTML pages to resources from their own origin. It forbids inline scripts
// and styles, requests to other servers, and embedding the page in a frame.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; " +
	"img-src 'self' data:; connect-src 'self'; manifest-src 'self'; base-uri 'none'; " +
	"form-action 'none'; frame-ancestors 'none'"

// FilesPath is the URL path prefix of the scripts, styles, images and fonts. Each file is served directly below
// it by its base name, without subdirectories.
const FilesPath = "/static/"

// Pages serves the status page at /, the API documentation at /docs, the OpenAPI documents, the
// pages about problem codes at /problems, and the files that all of them load at [FilesPath].
// Create it with [Load].
type Pages struct {
	pages map[string]http.Handler // handlers for the HTML pages and OpenAPI documents, keyed by URL path
	files map[string]*staticFile  // static assets, keyed by base file name
	// statusHTML is the rendered status page, before its links are made relative. It is used to build the 404
	// page for any request path.
	statusHTML []byte
}

// Load returns the handler for the web pages. The pages are rendered on the first call, and shared by all
// servers in the process.
func Load() (*Pages, error) { return loadOnce() }

// LoadDemo is like [Load], but its status page says that the server's traffic and faults are simulated.
func LoadDemo() (*Pages, error) { return buildPages(statusPageData{Demo: true}) }

var loadOnce = sync.OnceValues(func() (*Pages, error) { return buildPages(statusPageData{}) })

// statusPageData is the input of the template status.html.
type statusPageData struct {
	Demo bool
}

func buildPages(status statusPageData) (*Pages, error) {
	files, err := readStaticFiles(static)
	if err != nil {
		return nil, err
	}
	p := &Pages{files: files, pages: map[string]http.Handler{
		"/openapi.json":     openAPIDocument{newStaticFile("application/json", spec.JSON())},
		"/openapi-3.0.json": openAPIDocument{newStaticFile("application/json", spec.JSON30())},
		"/openapi.yaml":     openAPIDocument{newStaticFile("application/yaml", spec.YAML())},
	}}

	t, err := template.ParseFS(templates, "templates/*.html")
	if err != nil {
		return nil, err
	}

	render := func(path, name string, data any) error {
		var b bytes.Buffer
		if err := t.ExecuteTemplate(&b, name, data); err != nil {
			return fmt.Errorf("page %s: %w", path, err)
		}
		if path == "/" {
			p.statusHTML = b.Bytes()
		}
		p.pages[path] = withSecurityHeaders(newStaticFile(mediaHTML, makeLinksRelative(b.Bytes(), path)))
		return nil
	}

	return p, errors.Join(render("/", "status.html", status),
		render("/docs", "docs.html", nil), renderProblemPages(render))
}

// findHandler returns the handler for a URL path, or nil. It uses map lookups, because a nested http.ServeMux
// would overwrite the Request.Pattern that the server's router has set.
func (p *Pages) findHandler(path string) http.Handler {
	name, ok := strings.CutPrefix(path, FilesPath)
	if f := p.files[name]; ok && f != nil {
		return f
	}
	return p.pages[path]
}

// Has reports whether there is a page or file at a path.
func (p *Pages) Has(path string) bool { return p.findHandler(path) != nil }

// ServeHTTP serves GET and HEAD requests for the pages and static files. For an unknown path it responds with
// 404 and the status page, which displays a not-found message.
func (p *Pages) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h := p.findHandler(r.URL.Path); h != nil {
		h.ServeHTTP(w, r)
		return
	}

	r.Header.Del("If-None-Match")
	// Disable gzip, because the 404 page is built for each request and is too small to be worth compressing.
	r.Header.Del("Accept-Encoding")
	page := newStaticFile(mediaHTML, makeLinksRelative(p.statusHTML, r.URL.EscapedPath()))
	withSecurityHeaders(page).ServeHTTP(notFoundWriter{w}, r)
}

// notFoundWriter is a ResponseWriter that replaces the handler's status code with 404.
type notFoundWriter struct{ http.ResponseWriter }

func (w notFoundWriter) WriteHeader(int) { w.ResponseWriter.WriteHeader(http.StatusNotFound) }

// withSecurityHeaders returns a handler that serves an HTML page with the Content-Security-Policy and
// Referrer-Policy headers.
func withSecurityHeaders(f *staticFile) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", contentSecurityPolicy)
		h.Set("Referrer-Policy", "no-referrer")
		f.ServeHTTP(w, r)
	})
}

// readStaticFiles loads all files whose extension is listed in mediaTypes, keyed by base name. Two files with
// the same base name are an error.
func readStaticFiles(from fs.FS) (map[string]*staticFile, error) {
	files := map[string]*staticFile{}
	err := fs.WalkDir(from, ".", func(p string, d fs.DirEntry, err error) error {
		media, ok := mediaTypes[path.Ext(p)]
		if err != nil || d.IsDir() || !ok {
			return err
		}

		name := path.Base(p)
		if files[name] != nil {
			return fmt.Errorf("two files of the pages are called %s", name)
		}

		data, err := fs.ReadFile(from, p)
		if err != nil {
			return fmt.Errorf("file of a page: %w", err)
		}
		files[name] = newStaticFile(media, data)
		return nil
	})
	return files, err
}
