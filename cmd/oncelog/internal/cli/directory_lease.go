package cli

import (
	"context"
	"fmt"
	"os"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
)

// LeaseDirectory keeps other processes out of a data directory that a command writes to; see [host.LeaseDirectory]. If
// the lease is lost, the process exits at once, which for the store is like a crash.
func LeaseDirectory(ctx context.Context, std *Stdio, dir string) (release func(), err error) {
	return host.LeaseDirectory(ctx, dir, func(err error) {
		fmt.Fprintln(std.Err, "oncelog:", err)
		os.Exit(ExitFailure)
	})
}
