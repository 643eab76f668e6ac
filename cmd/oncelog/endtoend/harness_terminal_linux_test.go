package endtoend

import (
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// openTerminal returns the two ends of a pseudoterminal.
func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		testenv.Lacks(t, "a pseudoterminal", err)
	}
	t.Cleanup(func() { keyboard.Close() })

	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	must(t, err)
	must(t, unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))

	terminal, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { terminal.Close() })

	return keyboard, terminal
}

// typedOnTerminal returns a terminal on which somebody has typed a line.
func typedOnTerminal(t *testing.T, line string) *os.File {
	t.Helper()
	keyboard, terminal := openTerminal(t)
	fmt.Fprintln(keyboard, line)
	return terminal
}
