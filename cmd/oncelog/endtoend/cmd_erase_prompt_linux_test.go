package endtoend

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// typedOnTerminal returns a terminal on which somebody has typed a line.
func typedOnTerminal(t *testing.T, line string) *os.File {
	t.Helper()
	keyboard, terminal := openTerminal(t)
	fmt.Fprintln(keyboard, line)
	return terminal
}

// openTerminal returns the two ends of a pseudoterminal.
func openTerminal(t *testing.T) (keyboard, terminal *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Skipf("there are no terminals here: %v", err)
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

func TestEraseAsksForConfirmation(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--auto-create-topics", "1")
	g.appendTexts("t", "anna")

	for _, c := range []struct {
		answer, left string
		code         int
	}{{"", "anna\n", exitFailure}, {"no", "anna\n", exitFailure}, {"Y", "", exitOK}} {
		var output bytes.Buffer
		code := runCommand(t.Context(), []string{"erase", "--contains", "anna", "--url", g.url}, typedOnTerminal(t, c.answer),
			&output, &output)
		if left := g.oncelog("consume", "t"); code != c.code || left != c.left ||
			!strings.Contains(output.String(), "Erase 1 record for good? [y/N]") {
			t.Errorf("%q: got exit code %d and records %q, want a prompt, %d and %q\n%s",
				c.answer, code, left, c.code, c.left, &output)
		}
	}
}
