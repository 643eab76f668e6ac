package server

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/go-chi/chi/v5"
)

// detachFromOuterRouter returns a request that has come through the host program's own chi router as it would have
// come through [http.StripPrefix].
//
// chi shares its routing context between nested routers. The server would then choose the route by the outer router's
// path, while its checks, such as that of the origin for /backup, look at the URL. It would also take the outer
// router's path parameters for its own.
func detachFromOuterRouter(r *http.Request, outer *chi.Context) *http.Request {
	r = r.Clone(context.WithValue(r.Context(), chi.RouteCtxKey, nil))
	prefix := findMountPrefix(r.URL, outer.RoutePath)
	if prefix == "" {
		return r
	}

	// chi routes by the escaped path only if the URL has a RawPath.
	if r.URL.RawPath == "" {
		r.URL.Path = outer.RoutePath
	} else if unescaped, err := url.PathUnescape(outer.RoutePath); err == nil {
		r.URL.Path, r.URL.RawPath = unescaped, outer.RoutePath
	}

	// The paths in responses must keep the prefix.
	if r.Header.Get("X-Forwarded-Prefix") == "" {
		r.Header.Set("X-Forwarded-Prefix", prefix)
	}
	return r
}

// isMountPointWithoutSlash reports whether a request is for "/log" after Mount("/log", server). The status page cannot
// be served there, because its links are relative.
func isMountPointWithoutSlash(r *http.Request, outer *chi.Context) bool {
	return outer.RoutePath == "/" && r.URL.Path != "" && !strings.HasSuffix(r.URL.Path, "/")
}

// redirectToTrailingSlash sends a relative location, which is also right behind a proxy that has removed a prefix.
func redirectToTrailingSlash(w http.ResponseWriter, r *http.Request) {
	location := "./" + path.Base(r.URL.EscapedPath()) + "/"
	if r.URL.RawQuery != "" {
		location += "?" + r.URL.RawQuery
	}

	w.Header().Set("Location", location)
	w.WriteHeader(http.StatusTemporaryRedirect)
}

// findMountPrefix returns the part of a URL's path that an outer router has consumed. chi's Mount leaves that part in
// the URL, and passes the rest on as routePath. The result is empty if the host has already removed the prefix.
func findMountPrefix(u *url.URL, routePath string) string {
	if routePath == "" {
		return ""
	}

	// chi's middleware StripSlashes and CleanPath change routePath, but not the URL.
	whole := cmp.Or(u.RawPath, u.Path)
	for _, spelling := range []string{whole, path.Clean(whole)} {
		if prefix, ok := strings.CutSuffix(spelling, routePath); ok {
			return prefix
		}
	}
	return ""
}
