package endtoend

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// TestWebhookTutorial types the tutorial's commands in their order, and compares what they and the shop print with what
// the tutorial shows. Only the ports differ. The guide to dead letters goes on from there.
func TestWebhookTutorial(t *testing.T) {
	t.Parallel()
	testenv.NeedPrograms(t, "python3", "openssl")

	r := newDocShell(t)
	r.root = t.TempDir()

	// The tutorial must allow its own pushes.
	r.env = slices.DeleteFunc(r.env, func(v string) bool { return strings.HasPrefix(v, "ONCELOG_PUSH_ALLOW=") })
	pages := testkit.Pages(t)
	_, port, _ := strings.Cut(reserveAddress(t), ":")
	shopLog := filepath.Join(r.dir, "shop")

	var printed, shownOfShop string // by the last command, and by the shop so far
	block := regexp.MustCompile("(?ms)([^\n]*)\n\n```(\\w+)\n(.*?)^```$")
	for _, m := range block.FindAllStringSubmatch(strings.ReplaceAll(pages["tutorial-webhooks"], "3000", port), -1) {
		switch sentence, language, text := m[1], m[2], m[3]; {
		case language == "python":
			must(t, os.WriteFile(filepath.Join(r.root, "shop.py"), []byte(text), 0o600))
		case strings.HasPrefix(text, "oncelog serve"):
			r.serve(text)
		case strings.Contains(text, "python3 shop.py"):
			r.leaveRunning(text, shopLog)
		case language == "sh":
			printed = r.run(text)
		case shownOfShop == "" || strings.HasSuffix(sentence, " prints:"):
			shownOfShop += text
			eventually(t, func() error {
				if got, _ := os.ReadFile(shopLog); !sameLines(string(got), shownOfShop) {
					return fmt.Errorf("the shop printed\n%s\nwant\n%s", got, shownOfShop)
				}
				return nil
			})
			r.awaitHealth(!strings.Contains(text, "refused"))
		default:
			(&walkthrough{t: t}).wantShownLines("the tutorial", text, printed)
		}
	}

	if n := strings.Count(shownOfShop, "accepted"); n != 3 {
		t.Errorf("the shop accepted %d payments, want 3:\n%s", n, shownOfShop)
	}
	if got, _ := os.ReadFile(shopLog); !strings.Contains(string(got), "refused evt_2\naccepted evt_2") {
		t.Errorf("the second customer has waited for the failing one:\n%s", got)
	}

	aboutPushes, _, _ := strings.Cut(pages["dead-letters"], workersLettersHeading)
	for _, m := range shellBlock.FindAllStringSubmatch(aboutPushes, -1) {
		printed = r.run(m[1])
	}
	if !strings.Contains(printed, "resent") {
		t.Errorf("got the story %q, want a resent payment", printed)
	}
}

// sameLines ignores the order of the lines, because a push sends two customers' events at once.
func sameLines(a, b string) bool {
	return slices.Equal(slices.Sorted(strings.Lines(a)), slices.Sorted(strings.Lines(b)))
}

// leaveRunning starts commands as if in another terminal. They write to a file, and end with the test.
func (r *docShell) leaveRunning(commands, log string) {
	r.t.Helper()
	out, err := os.Create(log)
	must(r.t, err)
	defer out.Close()
	cmd := r.command(commands)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	must(r.t, cmd.Start())
	r.t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait() // it was killed
	})
}
