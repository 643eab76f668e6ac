// Package web holds the pages that people look at: the status page, the page about the
// API, and those about problem codes. Templates are rendered when the server starts, and the
// files that they load are served as they are written: there is no build step. A page loads
// nothing from any other server, and its links are relative, so it works below any path prefix.
//
// The files in static/swagger-ui and static/fonts are other people's work, unmodified, with
// their licenses beside them.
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

// contentSecurityPolicy lets a page use what lies beside it and nothing else: no script and no style
// within the page, no request to another server, no frame around it.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self' data:; " +
	"connect-src 'self'; manifest-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// FilesPath is where the files that the pages are made of are served, by their names
// without folders.
const FilesPath = "/static/"

// Pages serves the status page at /, the API documentation at /docs, the OpenAPI documents, the
// pages about problem codes at /problems, and the files that all of them load at [FilesPath].
// Create it with [Load].
type Pages struct {
	pages map[string]http.Handler // by path
	files map[string]*staticFile  // by name
	// statusHTML is the status page as its template has it, with links that begin with a slash.
	statusHTML []byte
}

// Load returns the pages, which are the same for all servers of a process.
func Load() (*Pages, error) { return loadOnce() }

var loadOnce = sync.OnceValues(buildPages)

func buildPages() (*Pages, error) {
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
	return p, errors.Join(render("/", "status.html", nil), render("/docs", "docs.html", nil), renderProblemPages(render))
}

// findHandler returns the handler for a path, or nil. A router would write its own pattern into the
// request.
func (p *Pages) findHandler(path string) http.Handler {
	name, ok := strings.CutPrefix(path, FilesPath)
	if f := p.files[name]; ok && f != nil {
		return f
	}
	return p.pages[path]
}

// Has reports whether there is a page or file at a path.
func (p *Pages) Has(path string) bool { return p.findHandler(path) != nil }

// ServeHTTP answers GET and HEAD. For other paths the status page says that there is nothing.
func (p *Pages) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h := p.findHandler(r.URL.Path); h != nil {
		h.ServeHTTP(w, r)
		return
	}
	r.Header.Del("If-None-Match")
	r.Header.Del("Accept-Encoding") // the page is made for this request, and is too small to be worth compressing
	withSecurityHeaders(newStaticFile(mediaHTML, makeLinksRelative(p.statusHTML, r.URL.EscapedPath()))).ServeHTTP(notFoundWriter{w}, r)
}

// notFoundWriter answers 404 instead of 200.
type notFoundWriter struct{ http.ResponseWriter }

func (w notFoundWriter) WriteHeader(int) { w.ResponseWriter.WriteHeader(http.StatusNotFound) }

// withSecurityHeaders serves a page under the policy.
func withSecurityHeaders(f *staticFile) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", contentSecurityPolicy)
		h.Set("Referrer-Policy", "no-referrer")
		f.ServeHTTP(w, r)
	})
}

// readStaticFiles takes in all files that have a media type, by name.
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
