package endtoend

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// TestFirstTokenSwitchesAccessOn checks that creating the first token turns on access control without a restart, and
// that removing the access file does not turn it off again.
func TestFirstTokenSwitchesAccessOn(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	token := g.createToken("--scope", "admin")

	eventually(t, func() error {
		if _, err := g.client.Topic(t.Context(), "t"); !errors.Is(err, producer.CodeUnauthenticated) {
			return fmt.Errorf("without a token: got %w, want unauthenticated", err)
		}
		return nil
	})

	if _, err := g.clientWithToken(token).Topic(t.Context(), "t"); err != nil {
		t.Error(err)
	}
	if err := os.Remove(filepath.Join(g.data, "access.json")); err != nil {
		t.Fatal(err)
	}

	eventually(t, func() error {
		var line struct{ Error string }
		return g.logs.find("cannot reload the access control files", &line)
	})

	_, err := g.client.Topic(t.Context(), "t")
	wantErrorCode(t, err, producer.CodeUnauthenticated)
	if _, err := g.clientWithToken(token).Topic(t.Context(), "t"); err != nil {
		t.Error(err)
	}

	g.stop()
	out, err := exec.Command("oncelog", "serve", "--data", g.data, "--listen", g.listen).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "is missing, but this server had tokens") {
		t.Errorf("serve without its access file ended with %v, want an error about the missing file\n%s", err, out)
	}
}

// TestRevokeWhileClientsWait checks that revoking a token ends a following consumer and an event stream without a
// restart, and that new requests with the token are refused.
func TestRevokeWhileClientsWait(t *testing.T) {
	t.Parallel()
	g := newServerWithAuth(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	spy := g.createToken("--scope", "consume", "--name", "spy", "--topic-prefix", "t")
	rootEnv := g.env
	g.env = []string{tokenVariable + "=" + spy}
	follow := g.startCommand("consume", "t", "--follow")
	g.env = rootEnv

	p := g.startCommand("produce", "t")
	fmt.Fprintln(p.in, "before")
	p.wait(exitOK)
	follow.wantLine("before")

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, g.url+"/topics/t/partitions/0/records", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Accept", "text/event-stream")
	req.Header.Set("Authorization", "Bearer "+spy)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	g.runOnDataDir("token", "revoke", "--name", "spy")
	if stderr := follow.wait(exitFailure); !strings.Contains(stderr, "unauthenticated") {
		t.Errorf("consume printed %q, want an unauthenticated error", stderr)
	}

	p = g.startCommand("produce", "t")
	fmt.Fprintln(p.in, "after")
	p.wait(exitOK)
	text, err := io.ReadAll(resp.Body)
	if err != nil || !strings.Contains(string(text), "before") || strings.Contains(string(text), "after") {
		t.Errorf("got stream %q and error %v, want only the record from before the revocation", text, err)
	}

	_, err = g.clientWithToken(spy).Topic(t.Context(), "t")
	wantErrorCode(t, err, producer.CodeUnauthenticated)
}

// TestRevokeWhileAClientIsBehind checks that a revocation ends an event stream that still has records to send.
func TestRevokeWhileAClientIsBehind(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerWithAuth(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	const all = 40
	large := strings.Repeat("x", 1<<20-1)
	for range all {
		request := openapi.AppendRequest{Records: []openapi.AppendRecord{{ValueText: &large}}}
		_, err := g.client.Append(t.Context(), "t", 0, request)
		must(t, err)
	}

	spy := g.createToken("--scope", "consume", "--name", "spy")
	conn := g.connect()
	writeRaw(t, conn,
		"GET /topics/t/records HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\nAuthorization: Bearer "+spy+"\r\n\r\n")
	in := bufio.NewReader(conn)
	resp, err := http.ReadResponse(in, nil)
	must(t, err)
	defer resp.Body.Close()

	g.runOnDataDir("token", "revoke", "--name", "spy")
	waitUntil(t, startTimeout, "the token is refused", func() bool {
		_, err := g.clientWithToken(spy).Topic(t.Context(), "t")
		return errors.Is(err, producer.CodeUnauthenticated)
	})

	if n, err := io.Copy(io.Discard, resp.Body); err != nil || n >= all<<20 {
		t.Errorf("got %d bytes and error %v, want a clean end before %d bytes", n, err, all<<20)
	}
}

// TestTwoPrincipalsAndAKill checks that the ownership of a producer ID survives SIGKILL. No other principal can
// fence the producer, before or after the kill.
func TestTwoPrincipalsAndAKill(t *testing.T) {
	t.Parallel()
	g := newServerWithAuth(t)
	g.createTopic("t", 1, openapi.TopicConfig{})
	alice := g.clientWithToken(g.createToken("--scope", "produce", "--name", "alice"))
	mallory := g.clientWithToken(g.createToken("--scope", "produce", "--name", "mallory"))
	id, err := alice.AllocateProducer(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	pid := id.PID
	request := openapi.AppendRequest{Records: []openapi.AppendRecord{{ValueText: new("x")}}}
	appendAs := func(c *producer.Client, epoch, seq int64) error {
		request.PID, request.Epoch, request.BaseSeq = &pid, &epoch, &seq
		_, err := c.Append(t.Context(), "t", 0, request)
		return err
	}

	for round := range int64(3) {
		if err := retryTransient(t.Context(), func() error { return appendAs(alice, 0, round) }); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		wantErrorCode(t, appendAs(mallory, 0, round+1), producer.CodeForbidden)
		wantErrorCode(t, appendAs(mallory, 1, 0), producer.CodeForbidden)
		wantErrorCode(t, appendAs(g.client, 1, 0), producer.CodeForbidden)
		g.kill()
		g.start()
		wantErrorCode(t, appendAs(mallory, 1, 0), producer.CodeForbidden)
	}

	if id, err := mallory.AllocateProducer(t.Context()); err != nil || id.PID == pid {
		t.Errorf("AllocateProducer as mallory = %+v, %v, want an ID other than %d", id, err, pid)
	}
}

// TestTokenIsReplacedUnderLoad checks that a producer that reads its token from a file keeps its producer ID when
// the token is replaced by one with the same name, and the old one is revoked.
func TestTokenIsReplacedUnderLoad(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g := newServerWithAuth(t)
	g.createTopic("t", 1, openapi.TopicConfig{})

	file := filepath.Join(t.TempDir(), "token")
	write := func(token string) {
		t.Helper()
		if err := os.WriteFile(file+".new", []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(file+".new", file); err != nil {
			t.Fatal(err)
		}
	}

	first := g.createToken("--scope", "produce", "--name", "orders")
	write(first)
	g.restart(false)

	p := g.startCommand("produce", "t", "--token-file", file)
	lines := 0
	for round := range 2 {
		for range 20 {
			fmt.Fprintln(p.in, "line")
			lines++
		}

		waitForOffset(t, g, "t", int64(lines), nil)
		if round == 1 {
			break
		}

		next := g.createToken("--scope", "produce", "--name", "orders")
		write(next)
		time.Sleep(1100 * time.Millisecond) // the producer may cache the token for a second
		g.runOnDataDir("token", "revoke", first[len("oncelog_"):][:10])

		eventually(t, func() error {
			if _, err := g.clientWithToken(first).Topic(t.Context(), "t"); err == nil {
				return errors.New("the old token is still accepted")
			}
			return nil
		})
		first = next
	}

	p.wait(exitOK)
	list, err := g.client.Producers(t.Context(), producer.Page{})
	if err != nil || len(list.Items) != 1 {
		t.Errorf("Producers = %+v, %v, want one producer", list.Items, err)
	}
}

// TestPublicAddressNeedsTokensOrInsecure checks that an address that other machines can reach needs tokens or --insecure,
// and that the log warns about the remaining risk.
func TestPublicAddressNeedsTokensOrInsecure(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()

	for _, address := range []string{"0.0.0.0:0", ":0", "[::]:0"} {
		out, err := exec.CommandContext(ctx, "oncelog", "serve", "--data", data, "--listen", address).CombinedOutput()
		exit, ok := errors.AsType[*exec.ExitError](err)
		if !ok || exit.ExitCode() != exitUsage {
			t.Errorf("serve on %s ended with %v, want exit code %d\n%s", address, err, exitUsage, out)
		}
		if !strings.Contains(string(out), "there is no access control") || !strings.Contains(string(out), "--insecure") {
			t.Errorf("serve on %s printed %q, want it to mention access control and --insecure", address, out)
		}
	}

	if _, err := os.Stat(data); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a server that did not start has made a directory: %v", err)
	}

	awaitLog := func(g *serverProcess, words string) {
		t.Helper()
		eventually(t, func() error { // the line is on its way through a pipe
			if !strings.Contains(g.logs.tail(100), words) {
				return fmt.Errorf("the log does not say %q:\n%s", words, g.logs.tail(100))
			}
			return nil
		})
	}

	newPublicServer := func(flags ...string) *serverProcess {
		g := &serverProcess{tb: t, data: filepath.Join(t.TempDir(), "data"), listen: "0.0.0.0:0", flags: flags}
		t.Cleanup(g.cleanUp)
		return g
	}

	g := newPublicServer("--insecure")
	g.start()
	awaitLog(g, "OTHER MACHINES CAN REACH THIS SERVER, AND THERE IS NO ACCESS CONTROL")

	g = newPublicServer()
	g.createToken("--scope", "admin")
	g.start()
	awaitLog(g, "TOKENS TRAVEL UNENCRYPTED")
}

// TestForeignHostOnLoopback checks the protection against DNS rebinding: a request with an unknown Host is refused.
func TestForeignHostOnLoopback(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t, "--allow-host", "log.internal")
	g.createTopic("t", 1, openapi.TopicConfig{})

	for host, want := range map[string]int{"evil.example": 403, "log.internal:80": 200, "localhost": 200, "": 200} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, g.url+"/topics", nil)
		if err != nil {
			t.Fatal(err)
		}

		req.Host = host
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}

		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("Host %q: got status %d, want %d", host, resp.StatusCode, want)
		}
	}
}

// TestNoSecretIsLogged uses a token for many operations at log level debug. Neither the server nor a client command
// may print it.
func TestNoSecretIsLogged(t *testing.T) {
	t.Parallel()
	g := newServerWithAuth(t, "--log-level", "debug", "--quota-requests", "100000")
	token := strings.TrimPrefix(g.env[0], tokenVariable+"=")
	secret := token[len("oncelog_")+10:]

	var output strings.Builder
	run := func(in string, args ...string) {
		t.Helper()
		cmd := exec.Command("oncelog", args...)
		cmd.Env = append(append(os.Environ(), "ONCELOG_URL="+g.url), g.env...)
		cmd.Stdin = strings.NewReader(in)
		out, err := cmd.CombinedOutput()
		fmt.Fprintf(&output, "%s: %v\n%s", args, err, out)
	}

	run("", "topic", "create", "t")
	run("a\nb\n", "produce", "t")
	run("", "consume", "t")
	run("", "producers", "list")
	run("", "producers", "show", "0")
	run("", "topic", "describe", "nothing")
	run("", "topic", "delete", "t")
	run("", "token", "list", "--data", g.data, "--output", "json")
	run("", "topic", "list", "--url", "http://127.0.0.1:1")

	for _, path := range []string{"/topics?token=" + token, "/events?ticket=" + token, "/nothing"} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, g.url+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
	}

	g.signal(syscall.SIGHUP)
	wrong := token[:len(token)-1] + "A"
	if wrong == token {
		wrong = token[:len(token)-1] + "B"
	}

	_, err := g.clientWithToken(wrong).Topic(t.Context(), "t")
	wantErrorCode(t, err, producer.CodeUnauthenticated)
	g.stop()

	outputs := map[string]string{"server": g.logs.tail(1 << 20), "clients": output.String(), "error": err.Error()}
	for name, text := range outputs {
		if strings.Contains(text, secret[:16]) || strings.Contains(text, secret[10:]) {
			t.Errorf("the secret is in the output of the %s:\n%s", name, text)
		}
	}
	if !strings.Contains(g.logs.tail(1<<20), `"principal":"root"`) {
		t.Error("the log does not name the principal root")
	}
}

// TestQuotaFlags checks the default quota of all principals, and that a token's own quota overrides it.
func TestQuotaFlags(t *testing.T) {
	t.Parallel()
	g := &serverProcess{
		tb: t, data: filepath.Join(t.TempDir(), "data"), listen: "127.0.0.1:0", flags: []string{"--quota-producers", "2"},
	}
	t.Cleanup(g.cleanUp)
	plain := g.createToken("--scope", "produce", "--name", "plain")
	more := g.createToken("--scope", "produce", "--name", "more", "--quota-producers", "4", "--quota-requests", "1000")
	g.start()

	for token, quota := range map[string]int{plain: 2, more: 4} {
		c := g.clientWithToken(token)
		for range quota {
			if _, err := c.AllocateProducer(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		_, err := c.AllocateProducer(t.Context())
		wantErrorCode(t, err, producer.CodeRateLimited)
		if e, ok := errors.AsType[*producer.Error](err); !ok || e.RetryAfter < time.Minute || !e.Retryable {
			t.Errorf("got %+v, want a retryable error with a Retry-After of at least a minute", err)
		}
	}
}
