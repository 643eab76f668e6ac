// Package endpoint marks an error with the server that it comes from, for the commands that talk to two servers: copy
// and relay. An error of the Go client does not name its server, so the user could not tell which URL or token to fix.
package endpoint

import "errors"

// An Error is the failure of a request to one of a command's two servers.
type Error struct {
	URL      string // as it should appear in messages
	IsTarget bool   // the server is the command's <to>, not its <from>
	Err      error
}

func (e *Error) Error() string { return e.URL + ": " + e.Err.Error() }

func (e *Error) Unwrap() error { return e.Err }

// SourceError marks err as coming from the server that the command reads from. It returns nil if err is nil.
func SourceError(url string, err error) error {
	if err == nil {
		return nil
	}
	return &Error{URL: url, Err: err}
}

// TargetError marks err as coming from the server that the command appends to. It returns nil if err is nil.
func TargetError(url string, err error) error {
	if err == nil {
		return nil
	}
	return &Error{URL: url, IsTarget: true, Err: err}
}

// IsFromTarget reports whether [TargetError] has marked err.
func IsFromTarget(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.IsTarget
}
