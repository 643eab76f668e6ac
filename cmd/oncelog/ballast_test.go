package main

import (
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/produce"
)

// The compiler does not notice if a command stops implementing [cli.BallastCommand].
func TestCommandsWithABallast(t *testing.T) {
	std := cli.NewStdio(strings.NewReader("a pipe\n"), io.Discard, io.Discard)
	parser, err := newParser(std, func() {})
	if err != nil {
		t.Fatal(err)
	}

	got := map[string]int{}
	for _, command := range parser.Model.Leaves(false) {
		if c, ok := reflect.TypeAssert[cli.BallastCommand](command.Target.Addr()); ok {
			got[command.Path()] = c.BallastBytes(std) >> 20
		}
	}

	want := map[string]int{"serve": 64, "check": 32, "restore": 32, "verify": 32, "snapshots verify": 32, "produce": 0}
	if !maps.Equal(got, want) {
		t.Errorf("the ballasts have %v MiB, want %v", got, want)
	}
}

func TestBallastOfAnImportFollowsTheSizeOfItsFile(t *testing.T) {
	file, err := os.Create(filepath.Join(t.TempDir(), "input"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	for size, want := range map[int64]int{1000: 1000, 17 << 20: 16 << 20} {
		if err := file.Truncate(size); err != nil {
			t.Fatal(err)
		}
		if got := new(produce.Cmd).BallastBytes(&cli.Stdio{In: file}); got != want {
			t.Errorf("a file of %d bytes gets a ballast of %d, want %d", size, got, want)
		}
	}
}
