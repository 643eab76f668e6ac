package endtoend

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testenv"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// startDemo starts the demo with dir as its temporary directory, and waits until it has printed its URL.
func startDemo(t *testing.T, listen, dir string) (cmd *exec.Cmd, url string, out *syncBuffer) {
	t.Helper()
	cmd, out = exec.Command("oncelog", "demo", "--listen", listen), new(syncBuffer)
	cmd.Env = append(os.Environ(), "TMPDIR="+dir, "ONCELOG_KAFKA=not-for-the-demo:9092")
	cmd.Stdout, cmd.Stderr = out, out
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // It may have ended already.
		_ = cmd.Wait()
	})

	waitUntil(t, startTimeout, "the demo prints its address", func() bool {
		url = regexp.MustCompile(`http://\S+`).FindString(out.String())
		return url != ""
	})
	return cmd, url, out
}

// From the start, the demo's page says that everything is simulated and shows the activity of producers and snapshots.
// No finding needs attention.
func TestPageOfTheDemo(t *testing.T) {
	testrun.Long(t)
	testenv.FindChromium(t)
	t.Parallel()
	_, url, _ := startDemo(t, "127.0.0.1:0", t.TempDir())
	client, err := producer.NewClient(url)
	must(t, err)
	defer client.CloseIdleConnections()

	list, err := client.Findings(t.Context())
	must(t, err)
	for _, f := range list.Findings {
		if f.Level != "over" && f.Code != "commits-slow" { // A busy machine is not the demo's fault.
			t.Errorf("the demo begins with the finding %+v", f)
		}
	}

	p := openPage(t, &serverProcess{url: url})
	p.waitForText("#demo", "All traffic and faults are simulated.")
	for _, event := range []string{"arrived more than once", "now closed", "It is fenced"} {
		p.waitForText(`[aria-label="Recent events"]`, event)
	}

	p.waitForText(`[data-total="fenced"]`, "1")
	p.click(`#demo [href$="producers"]`)
	p.click(`tr:has([data-column="fenced"]:not([data-zero])) th a`)
	p.waitForMainText(`epoch 0, to "calibrations/0". The newer epoch 1 had already taken over.`)
	p.waitForText(`[data-fact="Highest epoch"]`, "1")

	p.click(`#demo [href$="snapshots"]`)
	p.waitForMainText("sensors/0 at offset")
	p.visit("#/", "oncelog")
	p.checkAppearance("demo")
}

// The demo shows duplicates, held batches, a gap, a fenced producer, transactions, a lagging consumer, a repeated
// webhook, a push that continues while one customer fails, and a dead letter that can be resent. It uses another port
// if its own is taken, and leaves no files behind. No push fails during its first minute.
func TestDemo(t *testing.T) {
	testrun.Long(t)
	g := newServerProcess(t) // occupies the demo's port
	dir := t.TempDir()
	cmd, url, out := startDemo(t, g.listen, dir)
	client, err := producer.NewClient(url)
	if err != nil || url == g.url {
		t.Fatalf("got the URL %s (%v), want a port that is not taken\n%s", url, err, out)
	}
	defer client.CloseIdleConnections()

	began := time.Now()
	passed := watchFailingCustomer(t.Context(), client) // that lasts 40 seconds, and may be over before this test's turn
	t.Parallel()                                        // it takes two minutes to show everything, while other tests run
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()

	select {
	case at := <-passed:
		if after := at.Sub(began); after < time.Minute {
			t.Errorf("a push failed after %s, want no failure in the first minute", after)
		}
	case <-ctx.Done():
		t.Fatal("timed out waiting for the push to continue past the failing customer")
	}

	for _, want := range []string{
		`_batches_duplicate_total [1-9]`, `_batches_held_total [1-9]`, `_batches_fenced_total [1-9]`, `_gaps_\w+_total [1-9]`,
		`_hook_requests_total{outcome="duplicate"} [1-9]`, `_push_attempts_total{outcome="failed"} [1-9]`,
		`_push_attempts_total{outcome="delivered"} [1-9]\d`, `_push_attempts_total{outcome="dead-letter"} [1-9]`,
	} {
		for {
			metrics, err := client.Metrics(ctx)
			if err != nil {
				t.Fatalf("waiting for the metric %s: %v\n%s", want, err, out)
			}
			if regexp.MustCompile(want).Match(metrics) {
				break
			}
			time.Sleep(50 * time.Millisecond)
		}
	}

	payments, err := client.Partition(ctx, "payments", 0)
	if err != nil || payments.NextOffset == 0 {
		t.Errorf("Partition = %+v, %v; want some payments", payments, err)
	}
	billing, err := client.Consumer(ctx, "orders", "billing")
	if err != nil || billing.Lag == 0 {
		t.Errorf("Consumer = %+v, %v; want a lag", billing, err)
	}

	letters, err := client.DeadLetters(ctx, "invoices", "accounting", producer.DeadLetterQuery{})
	if err != nil || letters.Open == 0 || letters.Items[0].Answer == nil {
		t.Fatalf("DeadLetters = %+v, %v; want an open one with the target's response", letters, err)
	}
	if resent, err := client.Resend(ctx, "invoices", "accounting", 0, letters.Items[0].Offset); err != nil ||
		resent.Result != openapi.ResendAccepted {
		t.Errorf("Resend = %+v, %v; want accepted", resent, err)
	}

	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}

	if err := cmd.Wait(); err != nil {
		t.Errorf("the demo ended with %v, want success\n%s", err, out)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("got the files %v, %v; want none", left, err)
	}
}

// watchFailingCustomer returns a channel that gets the time at which the demo's push has gone on behind a failing
// record.
func watchFailingCustomer(ctx context.Context, client *producer.Client) <-chan time.Time {
	passed := make(chan time.Time, 1)
	go func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			p, err := client.Push(ctx, "invoices", "accounting")
			if err != nil || len(p.Partitions) == 0 {
				continue
			}
			if at := p.Partitions[0]; at.LastFailure != nil && at.LastFailure.Key == "cus_1" && at.Done != "" {
				passed <- time.Now()
				return
			}
		}
	}()

	return passed
}
