package server

import (
	"cmp"
	"context"
	"io"
	"net"
	"time"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/internal/conns"
	"github.com/oncelog/oncelog/server/internal/request"
	"github.com/oncelog/oncelog/server/webhook"
)

// ConnectionMemory is how many bytes to allow for each connection. An idle one takes 28 KiB, and one with an unfinished
// header of many small fields 320 KiB. Twice that leaves room for garbage, and the rest is the system's.
const ConnectionMemory = 640<<10 + 4*conns.SocketBuffer

// ListenOptions configure [Server.Listen]. The zero value works.
type ListenOptions struct {
	// TLS is the server's certificate; nil: no TLS. For client certificates, [Options.Access] needs the same one.
	TLS *access.TLS
	// HTTP2 also accepts HTTP/2, with or without TLS. It is for trusted networks: net/http puts no limit on what a
	// client without credentials can make it keep for a connection.
	HTTP2 bool
	// MaxConnections limits the connections; see [ConnectionMemory]. Keep it below the limit on open files. 0: 1024.
	MaxConnections int
	// DrainTimeout is how long requests in progress, also those of pushes, may take after the context has ended. 0: 30 s.
	DrainTimeout time.Duration
	// HooksOnly serves nothing but /hooks/ and the status of /readyz, so that a tunnel or a proxy does not
	// expose the rest of the API.
	HooksOnly bool
}

// Listen answers the requests of a TCP socket until ctx ends or the socket fails. Then it calls [Server.Drain], closes
// the socket, and returns when the last request has been answered. The store can then be closed.
//
// Unlike a plain [http.Server], it protects the connections: when all are in use, new ones replace those of
// clients that have no credentials or are slow, and no caller can take all of them.
func (s *Server) Listen(ctx context.Context, socket net.Listener, o ListenOptions) error {
	c := conns.Config{
		Handler: s, Logger: s.options.Logger, HTTP2: o.HTTP2, MaxHeaderBytes: s.options.MaxHeaderBytes,
		MaxConnections: cmp.Or(o.MaxConnections, 1024), DrainTimeout: cmp.Or(o.DrainTimeout, 30*time.Second),
		ConnContext: s.ConnContext, MakeRoom: s.MakeRoom, Refuse: s.Refuse,
	}
	c.Drain = func() { s.drainAndStopPushes(func(pushes *webhook.Service) { pushes.CloseWithin(c.DrainTimeout) }) }
	if o.TLS != nil {
		c.TLS = o.TLS.Config()
		c.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
			return o.TLS.ConnContext(s.ConnContext(ctx, conn), conn)
		}
	}
	if inner := c.ConnContext; o.HooksOnly {
		c.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(inner(ctx, conn), webhookPortContextKey{}, true)
		}
	}
	return conns.Serve(ctx, socket, c)
}

// The rest of this file is for programs that run an [http.Server] of their own. Listen does it all.

// ConnContext must be set as [http.Server.ConnContext]. See [Connection].
func (*Server) ConnContext(ctx context.Context, conn net.Conn) context.Context {
	return request.ConnContext(ctx, conn)
}

// Connection is told when a request whose caller has shown valid credentials begins and ends.
type Connection interface {
	// Begin reports whether the caller may have another connection, for a request that may wait for records or for another
	// one; "" always may. If not, the request is refused, and End is not called.
	Begin(caller string, waits bool) bool
	End()
}

// MakeRoom must be called when all connections are in use; connections is their number. It disconnects
// the clients that are slow to send a body or to read an answer or, if there are none, one that waits
// for records. It reports whether it disconnected any.
func (s *Server) MakeRoom(connections int) bool { return s.requests.MakeRoom(connections) }

// Refuse writes the answer to a request that net/http refuses before any handler sees it, and
// would answer in plain text with this status and reason. The connection must then be closed.
func (s *Server) Refuse(w io.Writer, status int, reason, remote string) error {
	return s.requests.Refuse(w, status, reason, remote)
}
