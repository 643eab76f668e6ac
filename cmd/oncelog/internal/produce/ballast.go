package produce

import "github.com/oncelog/oncelog/cmd/oncelog/internal/cli"

// BallastBytes implements [cli.BallastCommand]. An import keeps little, so it would collect garbage after every dozen
// batches. A pipe gets no ballast, because it may run for months with little memory.
func (*Cmd) BallastBytes(std *cli.Stdio) int {
	const maxBytes = 16 << 20
	return int(min(inputSize(std.In), maxBytes))
}
