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
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestDemo: the demo shows duplicates, held batches, a gap, a fenced producer, transactions, a consumer
// that lags, a repeated webhook, a push that goes on while one customer fails, and a dead letter that can be resent. It
// takes another port if its own is taken, and leaves nothing behind.
func TestDemo(t *testing.T) {
	testrun.Long(t)
	g := newServerProcess(t) // has the port
	cmd := exec.Command("oncelog", "demo", "--listen", g.listen)
	dir := t.TempDir()
	cmd.Env = append(os.Environ(), "TMPDIR="+dir, "ONCELOG_KAFKA=not-for-the-demo:9092")
	var out said
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer cmd.Process.Kill() //nolint:errcheck // it has ended, mostly
	var url string
	soon(t, startTimeout, "the demo prints its address", func() bool {
		url = regexp.MustCompile(`http://\S+`).FindString(out.String())
		return url != ""
	})
	client, err := producer.NewClient(url)
	if err != nil || url == g.url {
		t.Fatalf("%v\n%s", err, &out)
	}
	defer client.CloseIdleConnections()
	passed := watchFailingCustomer(t.Context(), client) // that is over after 40 seconds, maybe before this test's turn
	t.Parallel()                                        // it takes a minute to show everything, while other tests run
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	select {
	case <-passed:
	case <-ctx.Done():
		t.Fatal("no customer passes the failing one")
	}
	for _, want := range []string{
		`_batches_duplicate_total [1-9]`, `_batches_held_total [1-9]`, `_batches_fenced_total [1-9]`, `_gaps_\w+_total [1-9]`,
		`_hook_requests_total{outcome="duplicate"} [1-9]`, `_push_attempts_total{outcome="failed"} [1-9]`,
		`_push_attempts_total{outcome="delivered"} [1-9]\d`, `_push_attempts_total{outcome="dead-letter"} [1-9]`,
	} {
		for {
			metrics, err := client.Metrics(ctx)
			if err != nil {
				t.Fatalf("never %s: %v\n%s", want, err, &out)
			}
			if regexp.MustCompile(want).Match(metrics) {
				break
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	payments, err := client.Partition(ctx, "payments", 0)
	billing, err2 := client.Consumer(ctx, "orders", "billing")
	if err != nil || err2 != nil || payments.NextOffset == 0 || billing.Lag == 0 {
		t.Errorf("%+v, %v, %+v, %v", payments, err, billing, err2)
	}
	letters, err := client.DeadLetters(ctx, "invoices", "accounting", producer.Page{})
	if err != nil || letters.Open == 0 || letters.Items[0].Answer == nil {
		t.Fatalf("%+v, %v", letters, err)
	}
	if resent, err := client.Resend(ctx, "invoices", "accounting", 0, letters.Items[0].Offset); err != nil || resent.Result != openapi.ResendAccepted {
		t.Errorf("%+v, %v", resent, err)
	}
	if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("%v\n%s", err, &out)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// watchFailingCustomer returns a channel that is closed once the demo's push has gone on behind a failing record.
func watchFailingCustomer(ctx context.Context, client *producer.Client) <-chan struct{} {
	passed := make(chan struct{})
	go func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			p, err := client.Push(ctx, "invoices", "accounting")
			if err != nil || len(p.Partitions) == 0 {
				continue
			}
			if at := p.Partitions[0]; at.LastFailure != nil && at.LastFailure.Key == "cus_1" && at.Done != "" {
				close(passed)
				return
			}
		}
	}()
	return passed
}
