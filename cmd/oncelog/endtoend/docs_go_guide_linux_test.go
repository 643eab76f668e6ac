package endtoend

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestGoGuidePrograms runs the three programs of the Go guide as they are on the page. It kills the importer, the worker
// and the server while they have records to process, and expects the reader to print one receipt for each purchase.
func TestGoGuidePrograms(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	const rounds, perRound = 6, 3000
	r, g := newDocShell(t), newServerProcess(t)
	page := strings.ReplaceAll(testkit.Pages(t)["go"], "http://127.0.0.1:8080", g.url)
	r.buildPrograms(page)
	r.run(shellBlock.FindStringSubmatch(page)[1], "ONCELOG_URL="+g.url)

	var purchases, want []string
	for n := range (rounds + 1) * perRound {
		purchases = append(purchases, fmt.Sprintf("customer%d,%d\n", n%37, n))
		want = append(want, "receipt for "+strings.TrimSpace(purchases[n]))
	}

	receipts := func() int64 {
		partition, err := g.client.Partition(t.Context(), "receipts", 0)
		must(t, err)
		return partition.NextOffset
	}
	awaitReceipts := func(n int64) {
		waitUntil(t, startTimeout, fmt.Sprint("there are ", n, " receipts"), func() bool { return receipts() >= n })
	}

	r.startProgram("receipts")
	for round := range rounds {
		before := receipts()
		importer, input := r.startProgram("importer")
		worker, _ := r.startProgram("billing")
		_, err := io.WriteString(input, strings.Join(purchases[:(round+1)*perRound], ""))
		must(t, err)
		awaitReceipts(before + 1)
		if round%2 == 0 { // The programs must outlast a crash of the server.
			g.restart(true)
			awaitReceipts(min(receipts()+1, int64((round+1)*perRound)))
		}

		for _, program := range []*exec.Cmd{importer, worker} {
			_ = program.Process.Kill()
			if err := program.Wait(); program.ProcessState.Exited() {
				t.Fatalf("%s has ended before it was killed: %v\n%s", program, err, r.outputOf(filepath.Base(program.Path)))
			}
		}
		g.restart(true)
	}

	worker, _ := r.startProgram("billing")
	must(t, os.WriteFile(filepath.Join(r.root, "purchases.csv"), []byte(strings.Join(purchases, "")), 0o600))
	r.run("bin/importer < purchases.csv; bin/importer < purchases.csv")
	awaitReceipts(int64(len(purchases)))
	must(t, worker.Process.Signal(syscall.SIGINT))
	must(t, worker.Wait())

	if n := strings.Count(g.oncelog("consume", "purchases"), "\n"); n != len(purchases) || receipts() != int64(n) {
		t.Fatalf("got %d purchases and %d receipts, want %d of each", n, receipts(), len(purchases))
	}

	var printed []string
	waitUntil(t, startTimeout, "the reader has printed all receipts", func() bool {
		printed = regexp.MustCompile(`receipt for .*\n`).FindAllString(r.outputOf("receipts"), -1)
		return len(printed) >= len(want)
	})

	slices.Sort(printed)
	slices.Sort(want)
	if strings.Join(printed, "") != strings.Join(want, "\n")+"\n" {
		t.Errorf("the reader's %d lines are not one receipt for each of the %d purchases", len(printed), len(want))
	}

	r.wantImporterToExitAtItsFirstError(strings.ReplaceAll(strings.Join(purchases, ""), ",", ";"))
}

// wantImporterToExitAtItsFirstError gives the importer a changed input, which stays open like that of a service.
func (r *docShell) wantImporterToExitAtItsFirstError(changedInput string) {
	r.t.Helper()
	importer, input := r.startProgram("importer")
	defer time.AfterFunc(startTimeout, func() { _ = importer.Process.Kill() }).Stop()

	_, _ = io.WriteString(input, changedInput) // the importer may exit before it has read all of it
	if err := importer.Wait(); importer.ProcessState.ExitCode() != 1 {
		r.t.Errorf("the importer has ended with %v, want exit code 1\n%s", err, r.outputOf("importer"))
	}
}

// buildPrograms saves the programs of a page in a new module, under the names that the page gives, and builds them into
// its folder bin. The reader then works in that module.
func (r *docShell) buildPrograms(page string) {
	r.t.Helper()
	checkout := r.root
	r.root = r.t.TempDir()
	for _, m := range regexp.MustCompile("(?s)`(\\w+)/main\\.go`.*?```go\n(.*?)```").FindAllStringSubmatch(page, -1) {
		must(r.t, os.Mkdir(filepath.Join(r.root, m[1]), 0o700))
		must(r.t, os.WriteFile(filepath.Join(r.root, m[1], "main.go"), []byte(m[2]), 0o600))
	}

	install := strings.NewReplacer("/path/to/oncelog", checkout, "go mod tidy", offlineTidy(checkout)).
		Replace(regexp.MustCompile(`go mod edit .*`).FindString(page))
	r.run("go mod init shop\n" + install + "\ngo build -o bin/ ./...")
}

// startProgram starts a program that buildPrograms has built. It ends with the test at the latest.
func (r *docShell) startProgram(name string) (program *exec.Cmd, input io.Writer) {
	r.t.Helper()
	out, err := os.Create(filepath.Join(r.dir, name+".out"))
	must(r.t, err)
	defer out.Close()

	program = exec.CommandContext(r.t.Context(), filepath.Join(r.root, "bin", name))
	program.Env = append(os.Environ(), "MEMBER=billing-1") // as the guide starts its worker
	program.Stdout, program.Stderr = out, out
	input, err = program.StdinPipe()
	must(r.t, err)
	must(r.t, program.Start())
	r.t.Cleanup(func() { _ = program.Wait() }) // The test's context has killed it.
	return program, input
}

// outputOf returns what the latest run of a program has printed.
func (r *docShell) outputOf(name string) string {
	r.t.Helper()
	text, err := os.ReadFile(filepath.Join(r.dir, name+".out"))
	must(r.t, err)
	return string(text)
}
