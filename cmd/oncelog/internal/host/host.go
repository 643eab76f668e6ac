// Package host is what the commands need from the operating system: giving up root safely, the limits on
// memory and open files, file locks, and telling systemd how the service is doing.
package host

import (
	"context"
	"log/slog"
	"net"
	"os"
)

// States that a service reports to systemd.
const (
	Ready    = "READY=1"
	Stopping = "STOPPING=1"
)

// Notify reports a state to systemd, if systemd asks for it (sd_notify(3)). Services that depend
// on this one then start when it is ready.
func Notify(ctx context.Context, log *slog.Logger, state string) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	var d net.Dialer
	conn, err := d.DialContext(ctx, "unixgram", socket)
	if err == nil {
		defer conn.Close() //nolint:errcheck // a datagram has gone by then
		_, err = conn.Write([]byte(state))
	}
	if err != nil {
		log.WarnContext(ctx, "systemd was not told", slog.String("state", state), slog.Any("error", err))
	}
}
