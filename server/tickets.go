package server

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-chi/chi/v5"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/server/internal/request"
)

// @Summary		Get a ticket for an event stream
// @Description	Creates a ticket, which is a temporary credential for GET requests to one path: an event stream, an export or a Durable Stream. Browsers need tickets because EventSource and links cannot send an Authorization header, and a token must not appear in a URL. Send the ticket as the query parameter `ticket`. It has the caller's permissions and can be used repeatedly, so the browser can reconnect. It expires after `ttlMs`, or when the caller's token is revoked, expires or changes. It survives restarts, and works on all servers with the same secret key and tokens. The exception is a server that shares its store with other servers and has no `--secret-key-file`: its tickets last at most an hour, work only on that server, and become invalid when it stops.
// @Param			body	body		openapi.TicketRequest	true	"The path of the stream"
// @Success		201		{object}	openapi.Ticket			"The ticket"
// @Failure	default	{object}	openapi.Problem	"malformed-request, unauthenticated, forbidden, cross-origin, invalid-argument, unsupported, rate-limited"
// @Router			/tickets [post]
func (s *Server) createTicket(x *request.Exchange, r *http.Request) error {
	var body openapi.TicketRequest
	if _, err := s.decodeJSONBody(x, r, &body, jsonBodyRules{required: []string{"path"}}); err != nil {
		return err
	}
	if !s.isStreamingPath(body.Path) {
		return problem.Invalid("/path",
			"must be the path of an event stream, an export or a Durable Stream, without a query: /events, "+
				"/topics/{topic}/records, /topics/{topic}/partitions/{partition}/records, /topics/{topic}/export.csv, "+
				"/topics/{topic}/export.ndjson, either of those two with .gz, or /v1/stream/{path}")
	}

	life := time.Duration(valueOr(body.TTLMs, access.TicketLife.Milliseconds())) * time.Millisecond
	text, until, err := s.access.TicketFor(r, x.Caller, body.Path, life)
	if err != nil {
		return err
	}

	x.Header()["Cache-Control"] = request.NoStore
	return x.JSON(http.StatusCreated, openapi.Ticket{Ticket: text, ExpiresAt: codec.FormatTime(until)})
}

// isStreamingPath reports whether path matches a GET route that streams its response, such as server-sent
// events or an export. Only those routes accept a ticket (a temporary credential in the URL) in place of a
// token.
func (s *Server) isStreamingPath(path string) bool {
	u, err := url.Parse(path)
	if err != nil || u.EscapedPath() != path || !strings.HasPrefix(path, "/") {
		return false
	}

	match := chi.NewRouteContext()
	routes, ok := s.routes.(chi.Routes)
	return ok && routes.Match(match, http.MethodGet, path) && s.rules["GET "+match.RoutePattern()].Stream
}
