// Package conns serves HTTP on a socket, and keeps clients from using up its connections and their memory.
//
// table.go decides who gets a connection when few are left. connection.go limits what the system keeps of each one.
// tls.go limits what a client can make TLS read and write.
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

// Config says how to serve a socket. Only TLS and HTTP2 are optional.
type Config struct {
	Handler        http.Handler
	Logger         *slog.Logger
	TLS            *tls.Config // with GetConfigForClient
	HTTP2          bool
	MaxConnections int
	MaxHeaderBytes int
	DrainTimeout   time.Duration

	// ConnContext gets each connection without its TLS. The handler must call the connection's Begin and End around
	// each request with valid credentials.
	ConnContext func(context.Context, net.Conn) context.Context
	// MakeRoom is called when all connections have such a request. It reports whether it has cut one off.
	MakeRoom func(connections int) bool
	// Refuse answers a request that net/http has refused.
	Refuse errorResponseWriter
	// Drain is called before the socket is closed. It must end the requests that wait. Its time counts as part of DrainTimeout.
	Drain func()
}

// Serve answers requests until ctx ends or the socket fails, and then finishes those in progress.
//
// There is no timeout for whole requests, because of long polls and streams. The handler sets deadlines for
// bodies and answers.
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
		ConnContext:       func(ctx context.Context, conn net.Conn) context.Context { return c.ConnContext(ctx, unwrapTLS(conn)) },
		// That handler would wait for a body without a deadline.
		DisableGeneralOptionsHandler: true,
	}
	web.Protocols.SetHTTP1(true)
	web.Protocols.SetHTTP2(c.HTTP2)
	web.Protocols.SetUnencryptedHTTP2(c.HTTP2 && c.TLS == nil)
	// Close unauthenticated connections, so that they cannot delay shutdown. Complete answers get out first.
	web.RegisterOnShutdown(func() { time.AfterFunc(time.Second, table.closeUnauthenticated) })

	socket = listener{socket, c.Refuse}
	if c.TLS != nil {
		socket = newTLSListener(socket, &c)
	}
	failed := make(chan error, 1)
	go func() { failed <- web.Serve(socket) }()
	var failure error
	select {
	case failure = <-failed:
	case <-ctx.Done():
		defer func() { <-failed }() //nolint:errcheck // then the socket is closed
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

// awaitResponseDelivery waits until the answers of [connection.DeliverRest] have arrived, or their clients have stopped reading.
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
