package endtoend

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/access/certtest"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

// secureServer is a server with TLS, client certificates included.
type secureServer struct {
	*serverProcess
	t              *testing.T
	servers, users *certtest.CA
	cert, key      string
	serversPEM     string
	usersPEM       string
}

func newSecureServer(t *testing.T) *secureServer {
	t.Helper()
	dir := t.TempDir()
	s := &secureServer{
		t: t, servers: certtest.NewCA(t, "servers"), users: certtest.NewCA(t, "users"),
		cert: filepath.Join(dir, "cert.pem"), key: filepath.Join(dir, "key.pem"),
		serversPEM: filepath.Join(dir, "servers.pem"), usersPEM: filepath.Join(dir, "users.pem"),
	}

	s.servers.Server().Write(t, s.cert, s.key)
	certtest.Replace(t, s.serversPEM, s.servers.PEM())
	certtest.Replace(t, s.usersPEM, s.users.PEM())

	s.serverProcess = &serverProcess{
		tb: t, data: filepath.Join(t.TempDir(), "data"), listen: reserveAddress(t),
		flags: []string{"--tls-cert", s.cert, "--tls-key", s.key, "--tls-client-ca", s.usersPEM},
	}
	t.Cleanup(s.cleanUp)

	root := s.createToken("--scope", "admin", "--name", "root")
	authority, err := os.ReadFile(s.serversPEM)
	must(t, err)
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)
	s.options = []producer.ClientOption{producer.WithToken(root), producer.WithTLSConfig(config)}
	s.env = []string{tokenVariable + "=" + root, "ONCELOG_CA_FILE=" + s.serversPEM}
	s.start()
	return s
}

// TestClientsOverTLS runs the client commands with a token and a CA file, and with a client certificate. Without the
// CA file, they must not trust the server.
func TestClientsOverTLS(t *testing.T) {
	t.Parallel()
	s := newSecureServer(t)
	if !strings.HasPrefix(s.url, "https://") {
		t.Fatalf("got URL %s, want https", s.url)
	}

	s.oncelog("topic", "create", "t")
	p := s.startCommand("produce", "t")
	fmt.Fprintln(p.in, "by token")
	p.wait(exitOK)

	dir := t.TempDir()
	cert, key := filepath.Join(dir, "c.pem"), filepath.Join(dir, "k.pem")
	s.users.Issue(certtest.Template{URI: "spiffe://example/orders"}).Write(t, cert, key)
	token, caOnly := s.env, s.env[1:]
	s.env = caOnly
	byCert := []string{"--client-cert", cert, "--client-key", key}
	stderr := s.startCommand(append([]string{"produce", "t"}, byCert...)...).wait(exitFailure)
	if !strings.Contains(stderr, "there is no grant for it") {
		t.Errorf("produce printed %q, want it to say that the certificate has no grant", stderr)
	}

	s.runOnDataDir("token", "create", "--certificate", "spiffe://example/orders", "--scope", "produce,consume", "--topic-prefix", "t")
	eventually(t, func() error {
		cmd := exec.Command("oncelog", append([]string{"consume", "t", "--url", s.url, "--ca-file", s.serversPEM}, byCert...)...)
		out, err := cmd.Output()
		if err == nil && string(out) != "by token\n" {
			err = fmt.Errorf("consume printed %q, want the first record", out)
		}
		return err
	})

	p = s.startCommand(append([]string{"produce", "t"}, byCert...)...)
	fmt.Fprintln(p.in, "by certificate")
	p.wait(exitOK)

	s.env = token[:1] // the token, but no CA file
	stderr = s.startCommand("consume", "t", "--give-up-after", "1s").wait(exitFailure)
	if !strings.Contains(stderr, "certificate") {
		t.Errorf("consume without the CA file printed %q, want a certificate error", stderr)
	}

	s.env = token
	if got := s.oncelog("consume", "t"); got != "by token\nby certificate\n" {
		t.Errorf("consume printed %q, want both records", got)
	}
}

// TestVeryManyCertificates checks that the server hangs up before an unauthenticated client has sent a very long
// chain, because parsing it takes a lot of memory.
func TestVeryManyCertificates(t *testing.T) {
	t.Parallel()
	s := newSecureServer(t)
	pair := s.users.Issue(certtest.Template{CommonName: "x"})
	for certificates, answered := range map[int]bool{10: true, 100: false} {
		own := pair
		own.Cert = bytes.Repeat(pair.Cert, certificates)
		mine := own.TLS(t)
		conn, err := tls.Dial("tcp", strings.TrimPrefix(s.url, "https://"),
			&tls.Config{RootCAs: s.servers.Pool(), Certificates: []tls.Certificate{mine}})
		if err == nil {
			_, err = conn.Read(make([]byte, 1))
			conn.Close()
		}

		const badCertificate = tls.AlertError(42)
		if err == nil || strings.Contains(err.Error(), badCertificate.Error()) != answered {
			t.Errorf("%d certificates: got %v, want an error (%q: %t)", certificates, err, badCertificate, answered)
		}
	}
}

// TestLongClientHello checks that the server hangs up on a ClientHello that would take a lot of memory.
func TestLongClientHello(t *testing.T) {
	t.Parallel()
	s := newSecureServer(t)
	for protocols, answered := range map[int]bool{1_000: true, 10_000: false} {
		config := &tls.Config{RootCAs: s.servers.Pool(), NextProtos: append(slices.Repeat([]string{"x"}, protocols), "http/1.1")}
		conn, err := tls.Dial("tcp", strings.TrimPrefix(s.url, "https://"), config)
		if err == nil {
			conn.Close()
		}
		if (err == nil) != answered {
			t.Errorf("%d protocols: Dial = %v, want success: %t", protocols, err, answered)
		}
	}
}

// TestLateHandshakeMessage checks that the server hangs up on a long handshake message that comes after the
// handshake.
func TestLateHandshakeMessage(t *testing.T) {
	t.Parallel()
	s := newSecureServer(t)
	var secrets strings.Builder
	conn, err := tls.Dial("tcp", strings.TrimPrefix(s.url, "https://"),
		&tls.Config{RootCAs: s.servers.Pool(), KeyLogWriter: &secrets})
	must(t, err)
	defer conn.Close()
	if conn.ConnectionState().CipherSuite != tls.TLS_AES_128_GCM_SHA256 {
		t.Skip("needs a processor with AES")
	}
	_, err = io.WriteString(conn, "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n") // after it, the server waits for minutes
	must(t, err)

	// Package tls sends no such message, so this encrypts it (RFC 8446 sections 5.2 and 7.3).
	_, line, _ := strings.Cut(secrets.String(), "CLIENT_TRAFFIC_SECRET_0")
	secret, err := hex.DecodeString(strings.Fields(line)[1])
	key, errKey := hkdf.Expand(sha256.New, secret, "\x00\x10\x09tls13 key\x00", 16)
	iv, errIV := hkdf.Expand(sha256.New, secret, "\x00\x0c\x08tls13 iv\x00", 12)
	block, errBlock := aes.NewCipher(key)
	must(t, errors.Join(err, errKey, errIV, errBlock))
	gcm, err := cipher.NewGCM(block)
	must(t, err)

	const certificate, handshake = 11, 22
	part := append(append([]byte{certificate, 3, 0, 0}, make([]byte, 8<<10-4-1-gcm.Overhead())...), handshake)
	for n := range byte(8) {
		head, nonce := []byte{23, 3, 3, 8 << 10 >> 8, 0}, slices.Clone(iv)
		nonce[11] ^= n + 1
		_, _ = conn.NetConn().Write(gcm.Seal(slices.Clone(head), nonce, part, head))
	}

	must(t, conn.SetReadDeadline(time.Now().Add(30*time.Second)))
	if _, err := io.ReadAll(conn); errors.Is(err, os.ErrDeadlineExceeded) ||
		err != nil && strings.Contains(err.Error(), "bad record") {
		t.Errorf("got %v, want the server to decrypt the message and hang up", err)
	}
}

func TestPlainHTTPOnASecurePort(t *testing.T) {
	t.Parallel()
	resp, err := http.Get(strings.Replace(newSecureServer(t).url, "https", "http", 1))
	must(t, err)
	defer resp.Body.Close()

	body, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusBadRequest || !strings.Contains(string(body), "https://") {
		t.Errorf("got %s %q, want 400 and advice to use https://", resp.Status, body)
	}
}

// TestCertificateReloadUnderLoad replaces the certificate repeatedly, sometimes with an invalid file, while clients
// append over old and new connections. No request may fail.
func TestCertificateReloadUnderLoad(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newSecureServer(t)
	s.createTopic("t", 1, openapi.TopicConfig{})
	ctx, cancel := context.WithCancel(t.Context())

	var wg sync.WaitGroup
	var requests atomic.Int64
	load := func(name string, change func(*http.Transport)) {
		transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: s.servers.Pool()}}
		change(transport)
		c, err := producer.NewClient(s.url, producer.WithTransport(transport), s.options[0])
		if err != nil {
			t.Fatal(err)
		}

		wg.Go(func() {
			defer transport.CloseIdleConnections()
			for ctx.Err() == nil {
				request := openapi.AppendRequest{Records: []openapi.AppendRecord{{ValueText: new(name)}}}
				_, err := c.Append(context.WithoutCancel(ctx), "t", 0, request)
				if err != nil {
					t.Errorf("append over a connection (%s) = %v, want success", name, err)
					return
				}
				requests.Add(1)
			}
		})
	}

	for range 2 {
		load("kept", func(*http.Transport) {})
		load("new each time", func(t *http.Transport) { t.DisableKeepAlives = true })
	}

	for round := range 3 {
		broken := "TLS: the certificates stay as they were"
		certtest.Replace(t, s.cert, []byte("nothing"))
		eventually(t, func() error {
			if n := strings.Count(s.logs.tail(1<<20), broken); n < round+1 {
				return fmt.Errorf("got %d log lines about the invalid certificate, want %d", n, round+1)
			}
			return nil
		})

		pair := s.servers.Server()
		pair.Write(t, s.cert, s.key)
		want := pair.TLS(t).Leaf
		eventually(t, func() error { return s.checkServedCertificate(want) })
	}

	eventually(t, func() error {
		if n := requests.Load(); n < 100 && !t.Failed() {
			return fmt.Errorf("got %d requests, want at least 100", n)
		}
		return nil
	})

	cancel()
	wg.Wait()
	t.Logf("%d requests through 3 new and 3 broken certificates", requests.Load())
}

// checkServedCertificate returns an error unless the server presents want on a new connection.
func (s *secureServer) checkServedCertificate(want *x509.Certificate) error {
	d := tls.Dialer{Config: &tls.Config{RootCAs: s.servers.Pool(), NextProtos: []string{"http/1.1"}}}
	conn, err := d.DialContext(s.t.Context(), "tcp", s.listen)
	if err != nil {
		return err
	}
	defer conn.Close()
	state := conn.(*tls.Conn).ConnectionState()
	if !state.PeerCertificates[0].Equal(want) {
		return errors.New("the server still presents another certificate")
	}
	return nil
}

// TestRemovingACACutsOffItsClients checks that a client whose CA is removed is refused even on its open
// connection.
func TestRemovingACACutsOffItsClients(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	s := newSecureServer(t)
	s.createTopic("t", 1, openapi.TopicConfig{})
	s.runOnDataDir("token", "create", "--certificate", "CN=reader", "--scope", "consume")
	pair := s.users.Issue(certtest.Template{CommonName: "reader"})
	transport := &http.Transport{TLSClientConfig: &tls.Config{
		RootCAs: s.servers.Pool(), Certificates: []tls.Certificate{pair.TLS(t)},
	}}
	defer transport.CloseIdleConnections()

	c := &http.Client{Transport: transport, Timeout: time.Minute}
	get := func(path string) (int, string) {
		t.Helper()
		resp, err := c.Get(s.url + path)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, string(text)
	}

	eventually(t, func() error {
		if status, text := get("/topics/t"); status != 200 {
			return fmt.Errorf("got %d %s, want 200", status, text)
		}
		return nil
	})

	polled := make(chan int)
	go func() {
		status, _ := get("/topics/t/partitions/0/records?waitMs=60000")
		polled <- status
	}()

	s.waitForReads(1)
	certtest.Replace(t, s.usersPEM, certtest.NewCA(t, "others").PEM())
	if status := <-polled; status != 401 {
		t.Errorf("the long poll got status %d, want 401", status)
	}
	if status, text := get("/topics/t"); status != 401 || !strings.Contains(text, "no longer trusted") {
		t.Errorf("got %d %s, want 401 and \"no longer trusted\"", status, text)
	}
	if _, err := s.client.Topic(t.Context(), "t"); err != nil {
		t.Errorf("request with a token = %v, want success", err)
	}
}

// waitForReads waits until n requests are in flight, not counting its own request for the metrics.
func (s *secureServer) waitForReads(n int) {
	s.t.Helper()
	want := fmt.Sprintf("\noncelog_http_requests_in_flight %d\n", n+1)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: s.servers.Pool()}}
	defer transport.CloseIdleConnections()

	eventually(s.t, func() error {
		req, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.url+"/metrics", nil)
		if err != nil {
			return err
		}

		req.Header.Set("Authorization", "Bearer "+strings.TrimPrefix(s.env[0], tokenVariable+"="))
		resp, err := (&http.Client{Transport: transport}).Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()

		text, err := io.ReadAll(resp.Body)
		if err != nil {
			return err
		}
		if !strings.Contains(string(text), want) {
			return fmt.Errorf("the metrics do not show %d requests in flight", n)
		}
		return nil
	})
}

func TestCertificateFindingEndsWithTheRenewal(t *testing.T) {
	t.Parallel()
	s := newSecureServer(t)
	awaitFinding := func(want bool) {
		t.Helper()
		waitUntil(t, startTimeout, "the finding about the certificate comes or goes", func() bool {
			list, err := s.client.Findings(t.Context())
			return err == nil &&
				want == slices.ContainsFunc(list.Findings, func(f openapi.Finding) bool { return f.Code == "certificate-expiry" })
		})
	}
	awaitFinding(false)

	// The certificate has been valid for an hour, so this is less than a sixth of its lifetime.
	ending := certtest.Template{Usage: x509.ExtKeyUsageServerAuth, NotAfter: time.Now().Add(11 * time.Minute)}
	s.servers.Issue(ending).Write(t, s.cert, s.key)
	awaitFinding(true)
	eventually(t, func() error { return s.logs.find("the server's certificate expires soon; renew it", &struct{}{}) })

	s.servers.Server().Write(t, s.cert, s.key)
	awaitFinding(false)
}

func TestClientWithOnlyTLS12IsLoggedOnce(t *testing.T) {
	t.Parallel()
	s := newSecureServer(t)
	const warning = "set --tls-min-version 1.2"
	connect := func(maxVersion uint16) error {
		conn, err := tls.Dial("tcp", strings.TrimPrefix(s.url, "https://"), &tls.Config{RootCAs: s.servers.Pool(), MaxVersion: maxVersion})
		if err == nil {
			conn.Close()
		}
		return err
	}

	must(t, connect(tls.VersionTLS13))
	if log := s.logs.tail(1000); strings.Contains(log, warning) {
		t.Errorf("got a warning about a client with TLS 1.3, want none: %s", log)
	}

	for range 2 {
		if connect(tls.VersionTLS12) == nil {
			t.Fatal("a client with TLS 1.2 was accepted, want a refusal")
		}
	}
	s.stop()
	if got := strings.Count(s.logs.tail(1000), warning); got != 1 {
		t.Errorf("got %d warnings, want 1", got)
	}
}
