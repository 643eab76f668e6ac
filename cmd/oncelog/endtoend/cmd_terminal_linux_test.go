package endtoend

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/oncelog/oncelog/openapi"
)

func TestConsumeEscapesControlCharactersOnlyOnATerminal(t *testing.T) {
	t.Parallel()
	const value = "größe\t\x1b[2J\rforged\r\nnext"
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	g.appendRecords("t", 0, textRecord(value))

	for flags, want := range map[string]string{"": "größe\t\\u001b[2J\\u000dforged\nnext\n", "--raw": value + "\n"} {
		screen, terminal := openTerminal(t)
		code := runCommand(t.Context(), strings.Fields("consume t --url "+g.url+" "+flags), nil, terminal, terminal)
		must(t, terminal.Close())

		shown, _ := io.ReadAll(screen) // the read ends with EIO once the terminal is closed
		if want = strings.ReplaceAll(want, "\n", "\r\n"); code != exitOK || string(shown) != want {
			t.Errorf("with the flags %q, got exit code %d and %q; want 0 and %q", flags, code, shown, want)
		}
	}

	if piped := g.oncelog("consume", "t"); piped != value+"\n" {
		t.Errorf("a pipe got %q, want the value unchanged", piped)
	}
}

func TestProduceRefusesALineThatTheTerminalHasCut(t *testing.T) {
	t.Parallel()
	const ctrlD = "\x04"
	g := newServerProcess(t)
	longest, tooLong := strings.Repeat("x", 4094)+"\n", strings.Repeat("x", 6000)

	for topic, c := range map[string]struct {
		typed, stored string
		code          int
	}{
		"fits":         {longest + ctrlD, longest, exitOK},
		"cut":          {"first\n" + tooLong + "\nlast\n" + ctrlD, "first\n", exitFailure},
		"no-line-feed": {tooLong + ctrlD + ctrlD, "", exitFailure},
	} {
		g.createTopic(topic, 1, openapi.TopicConfig{})
		keyboard, terminal := openTerminal(t)
		clearTerminalModes(t, terminal, unix.ECHO)
		_, err := keyboard.WriteString(c.typed)
		must(t, err)

		var output bytes.Buffer
		code := runCommand(t.Context(), []string{"produce", topic, "--url", g.url}, terminal, &output, &output)

		stored, namesCause := g.oncelog("consume", topic), strings.Contains(output.String(), "the terminal cuts")
		if code != c.code || stored != c.stored || namesCause != (code != exitOK) {
			t.Errorf("%s: got exit code %d and %d stored bytes, want %d and %d\n%s",
				topic, code, len(stored), c.code, len(c.stored), &output)
		}
	}
}

func TestProduceTakesLongLinesFromATerminalThatDoesNotCutThem(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	keyboard, terminal := openTerminal(t)
	clearTerminalModes(t, terminal, unix.ECHO|unix.ICANON)
	line := strings.Repeat("x", 6000) + "\n"
	_, err := keyboard.WriteString(line)
	must(t, err)

	cmd := exec.CommandContext(t.Context(), "oncelog", "produce", "t", "--url", g.url)
	cmd.Stdin = terminal
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })

	waitUntil(t, startTimeout, "the whole line is stored", func() bool { return g.oncelog("consume", "t") == line })
}

// A program writes to a pseudoterminal so that it does not buffer its output, and produce reads the other side.
func TestProduceReadsTheMasterSideOfATerminal(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	master, terminal := openTerminal(t)
	lines := strings.Repeat("x", 5000) + "\n" + strings.Repeat("short\n", 700)
	_, err := terminal.WriteString(lines)
	must(t, err)

	cmd := exec.CommandContext(t.Context(), "oncelog", "produce", "t", "--url", g.url)
	cmd.Stdin = master
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })

	waitUntil(t, startTimeout, "all lines are stored", func() bool { return g.oncelog("consume", "t") == lines })
}

// Lines that are pasted while the shell still has the terminal in raw mode all arrive in the command's first read.
func TestProduceTakesShortLinesThatWereTypedAhead(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	keyboard, terminal := openTerminal(t)
	fd := int(terminal.Fd())
	clearTerminalModes(t, terminal, unix.ECHO)
	lineModes, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	must(t, err)

	clearTerminalModes(t, terminal, unix.ICANON)
	lines := strings.Repeat("short\n", 700)
	_, err = keyboard.WriteString(lines)
	must(t, err)
	waitUntil(t, startTimeout, "the terminal's buffer is full", func() bool {
		queued, _ := unix.IoctlGetUint32(fd, unix.TIOCINQ)
		return queued >= 4095
	})
	must(t, unix.IoctlSetTermios(fd, unix.TCSETS, lineModes))
	_, err = keyboard.WriteString("\x04")
	must(t, err)

	var output bytes.Buffer
	code := runCommand(t.Context(), []string{"produce", "t", "--url", g.url}, terminal, &output, &output)

	if stored := g.oncelog("consume", "t"); code != exitOK || stored != lines {
		t.Errorf("got exit code %d and %d stored bytes, want 0 and %d\n%s", code, len(stored), len(lines), &output)
	}
}

func TestBackupRefusesToWriteToATerminal(t *testing.T) {
	t.Parallel()
	_, terminal := openTerminal(t)

	var said bytes.Buffer
	code := runCommand(t.Context(), []string{"backup", "-", "--url", "http://" + reserveAddress(t)}, nil, terminal, &said)

	if code != exitUsage || !strings.Contains(said.String(), "-t to docker exec") {
		t.Errorf("got exit code %d and %q, want %d and advice about -t", code, &said, exitUsage)
	}
}

func clearTerminalModes(t *testing.T, terminal *os.File, cleared uint32) {
	t.Helper()
	modes, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
	must(t, err)

	modes.Lflag &^= cleared
	must(t, unix.IoctlSetTermios(int(terminal.Fd()), unix.TCSETS, modes))
}
