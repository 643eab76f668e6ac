// Package access authenticates callers and decides what they may do.
//
// A caller sends a bearer token or a TLS client certificate. Its [Grant] holds its scopes
// (produce, consume, admin), topic prefixes, expiry time and quotas. All grants are in one
// file. `oncelog token` writes the file, and [Control] reloads it when it changes, so
// creating or revoking a token needs no restart.
//
// Without a grants file and without client certificates the server is anonymous: all
// requests share one [Caller], which may do everything. Once a server has grants, it does
// not become anonymous again until it restarts, even if the file is deleted.
//
// The name of a caller is its principal. Producer ids belong to a principal, not to a
// token, so a new token with the same name can continue with the same producer ids.
//
// docs/internals/THREATS.md lists the threats and the tests that cover them.
package access
