package cli

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/endpoint"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// FormatError formats an error as one line for the user, with a hint if a flag could solve the problem. It hides
// the passwords of URLs, which an error can quote from the command line.
func FormatError(err error) string {
	// errors.Join separates errors with newlines, which become semicolons here. An indented line continues the
	// previous line, so it is joined with a space.
	return strings.NewReplacer("\n  ", " ", "\n", "; ").Replace(HidePasswords(errorMessageWithHint(err)))
}

// errorMessageWithHint rewords an error from the client library for command-line users, and suggests the flag
// that may fix it.
func errorMessageWithHint(err error) string {
	e, ok := errors.AsType[*producer.Error](err)
	switch {
	case errors.Is(err, context.Canceled) || ok && e.Code == producer.CodeCanceled:
		return "interrupted"
	case !ok:
		return err.Error()
	}

	hints := chooseConnectionHints(err)
	text, help := e.Error(), ""
	switch {
	case e.FromServer:
		text = fmt.Sprintf("%s [%s, request %s]", e.Detail, string(e.Code), e.RequestID)
		help = hints.forRefusal(e)
	case e.Code == producer.CodeUnsupported:
		text = e.Detail
	case e.Code == producer.CodeDeliveryTimeout && e.Err != nil:
		text = "given up: " + FormatError(e.Err)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		help = "; give the authority to trust with --ca-file"
	case e.Code == producer.CodeForeignAnswer || errors.Is(err, http.ErrSchemeMismatch):
		help = "; check " + hints.url + ", including http or https"
	case e.Code == producer.CodeUnreachable && e.Outcome == openapi.NotApplied && e.Detail == "":
		text = "the server cannot be reached: " + e.Err.Error()
		help = hints.unreachable
	}

	return strings.Replace(err.Error(), e.Error(), SanitizeLine(text), 1) + help
}

// connectionHints say how the user can change the URL or the token of a server. The commands with two servers have no
// --url, and have a token flag for each server.
type connectionHints struct {
	url, tokenFileFlag                      string
	unreachable, unauthenticated, forbidden string
}

// chooseConnectionHints returns the hints for the server that err comes from.
func chooseConnectionHints(err error) connectionHints {
	server, isOneOfTwo := errors.AsType[*endpoint.Error](err)
	switch {
	case !isOneOfTwo:
		return connectionHints{
			url:             "--url",
			tokenFileFlag:   "--token-file",
			unreachable:     "; start one with oncelog serve, or choose another with --url or ONCELOG_URL",
			unauthenticated: "; give a token with --token-file or " + tokenEnvVar,
		}
	case server.IsTarget:
		return connectionHints{
			url:             "the URL <to>",
			tokenFileFlag:   "--to-token-file",
			unreachable:     "; check the URL <to>, and that its server is running",
			unauthenticated: "; give a token for <to> with --to-token-file",
			forbidden:       "; --to-token-file sets the token for <to>",
		}
	}
	return connectionHints{
		url:             "the URL <from>",
		tokenFileFlag:   "--token-file",
		unreachable:     "; check the URL <from>, and that its server is running",
		unauthenticated: "; give a token for <from> with --token-file or " + tokenEnvVar,
		forbidden:       "; --token-file or " + tokenEnvVar + " sets the token for <from>",
	}
}

// forRefusal returns the hint for an error response of the server, or "" if the token is not the cause.
func (h *connectionHints) forRefusal(e *producer.Error) string {
	switch {
	case isExpiredJWT(e):
		return "; keep a current token in the file of " + h.tokenFileFlag + ", which is read again for each request"
	case e.Code == producer.CodeUnauthenticated:
		return h.unauthenticated
	case e.Code == producer.CodeForbidden:
		return h.forbidden
	}
	return ""
}
