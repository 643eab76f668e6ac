// Package conns serves HTTP on a socket, and prevents clients from exhausting the server's connections or their
// memory.
//
// Start reading at [Serve]. table.go enforces the connection limit and chooses which connection to evict.
// connection.go bounds each connection's kernel buffers. tls.go bounds the work that a client can cause in the
// TLS layer.
package conns

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"
)

// Config configures [Serve]. All fields except TLS and HTTP2 are required.
type Config struct {
	Handler        http.Handler
	Logger         *slog.Logger
	TLS            *tls.Config // if not nil, must have GetConfigForClient set
	HTTP2          bool
	MaxConnections int
	MaxHeaderBytes int
	DrainTimeout   time.Duration

	// ConnContext derives the context of each new connection. It receives the connection underneath any TLS
	// layer. The handler must call that connection's Begin and End methods around each authenticated request.
	ConnContext func(context.Context, net.Conn) context.Context
	// MakeRoom is called when the connection limit is reached and every connection is serving an authenticated
	// request. It receives the limit, and reports whether it aborted a request to free a connection.
	MakeRoom func(connections int) bool
	// Refuse writes the error response for a request that net/http rejected before calling the handler.
	Refuse errorResponseWriter
	// Drain is called at shutdown, before the listener is closed. It must end waiting requests, such as long
	// polls. The time it takes counts towards DrainTimeout.
	Drain func()
}

// Serve handles HTTP requests until ctx is cancelled or the listener fails, and then gives requests in flight
// up to DrainTimeout to finish.
//
// There is no overall request timeout, because of long polls and streams. The handler must set deadlines for
// reading bodies and writing responses.
func Serve(ctx context.Context, socket net.Listener, c Config) error {
	table := newConnectionTable(c.MaxConnections, c.MakeRoom)
	web := &http.Server{
		Handler:           c.Handler,
		Protocols:         new(http.Protocols),
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    c.MaxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(c.Logger.Handler(), slog.LevelDebug),
		ConnState:         table.onConnState,
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return c.ConnContext(ctx, unwrapTLS(conn))
		},
		// net/http's built-in handler for "OPTIONS *" would read the request body without a deadline.
		DisableGeneralOptionsHandler: true,
	}
	web.Protocols.SetHTTP1(true)
	web.Protocols.SetHTTP2(c.HTTP2)
	web.Protocols.SetUnencryptedHTTP2(c.HTTP2 && c.TLS == nil)
	// Close unauthenticated connections so that they cannot delay shutdown. The one-second delay lets finished
	// responses be sent first.
	web.RegisterOnShutdown(func() { time.AfterFunc(time.Second, table.closeUnauthenticated) })

	socket = bufferLimitingListener{socket, c.Refuse}
	if c.TLS != nil {
		socket = newTLSListener(socket, &c)
	}
	failed := make(chan error, 1)
	go func() { failed <- web.Serve(socket) }()

	var failure error
	select {
	case failure = <-failed:
	case <-ctx.Done():
		defer func() { <-failed }() //nolint:errcheck // only waits for Serve to close the listener
	}

	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.DrainTimeout)
	defer cancel()
	c.Drain()
	if err := web.Shutdown(limited); err != nil {
		c.Logger.WarnContext(ctx, "requests were cut off", slog.Any("error", errors.Join(err, web.Close())))
	}
	awaitResponseDelivery(limited, table)
	return failure
}

// awaitResponseDelivery waits during shutdown until clients have acknowledged all data on the connections
// marked by [connection.DeliverRest]. It gives up when ctx is done or the clients stop reading.
func awaitResponseDelivery(ctx context.Context, t *connectionTable) {
	const stallTimeout = 2 * time.Second
	left, progress := t.undeliveredBytes(), time.Now()
	for left > 0 && time.Since(progress) < stallTimeout && ctx.Err() == nil {
		time.Sleep(20 * time.Millisecond)
		if now := t.undeliveredBytes(); now < left {
			left, progress = now, time.Now()
		}
	}
}
