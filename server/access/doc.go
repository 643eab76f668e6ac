// Package access authenticates callers and decides what they may do. Start reading at [Control.Authenticate] in
// control.go, and then at [Caller] in caller.go.
//
// A caller presents a static bearer token, a JSON Web Token (JWT) or a TLS client certificate. Its [Grant] holds its
// scopes (produce, consume, inspect, admin), topics, expiry time and quotas. All grants are stored in one file.
// `oncelog token` writes the file, and [Control] reloads it when it changes, so creating or revoking a token needs no
// restart.
//
// A JWT can match several grants, and gets the rights of each. Package server/internal/jwt verifies it, and
// jwt_caller.go turns the result into a Caller.
//
// Without a grants file and without client certificates the server is anonymous: all requests share one
// [Caller], which may do everything. Once a server has grants, it does not become anonymous again until it
// restarts, even if the file is deleted. [Control.MarkStore] lets a later start find out that it had grants.
//
// The name of a caller is its principal. Producer IDs belong to a principal, not to a token, so a new token
// with the same name can keep using the same producer IDs. Idempotency keys belong to the topic, unless the principal
// has its own; see idempotency_keys.go.
//
// docs/internals/threats.md lists the threats and the tests that cover them.
package access
