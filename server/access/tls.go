package access

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/store"
)

// TLSOptions configure a [TLS].
type TLSOptions struct {
	// Cert and Key are PEM files: the server's certificate, followed by its intermediate
	// certificates, and the private key.
	Cert, Key string
	// ClientCA is a PEM file with the authorities for client certificates; "": the server
	// does not ask for client certificates.
	ClientCA string
	// RequireClient refuses connections without a client certificate.
	RequireClient bool
	// MinVersion is the oldest TLS version that clients may use; 0: TLS 1.3.
	MinVersion uint16
}

// TLS is a server's TLS configuration. [TLS.Reload] updates it when the files change. It is
// safe for concurrent use.
type TLS struct {
	options TLSOptions
	current atomic.Pointer[generation]

	mu sync.Mutex // one reload at a time
}

// generation is one version of the files.
type generation struct {
	files   [3][]byte // Cert, Key and ClientCA
	config  *tls.Config
	clients *x509.CertPool // the client authorities: the same pool until they change
}

// NewTLS loads the files. It fails if one of them is missing or invalid.
func NewTLS(o TLSOptions) (*TLS, error) {
	if o.MinVersion == 0 {
		o.MinVersion = tls.VersionTLS13
	}
	t := &TLS{options: o}
	if _, err := t.Reload(); err != nil {
		return nil, err
	}
	return t, nil
}

// Config returns the configuration for a listener. Each new connection uses the files that
// were loaded last.
func (t *TLS) Config() *tls.Config {
	return &tls.Config{
		MinVersion: t.options.MinVersion,
		NextProtos: []string{"http/1.1"},
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			now := t.current.Load()
			conn, limited := hello.Conn.(Unverified) // not in the function below, which would keep hello
			config := now.config.Clone()
			config.VerifyConnection = func(c tls.ConnectionState) error {
				if len(c.PeerCertificates) > 0 {
					if err := verify(c.PeerCertificates, now.clients); err != nil {
						return err
					}
				}
				if limited {
					conn.Verified()
				}
				return nil
			}
			return config, nil
		},
	}
}

// Unverified is a connection that is told when the client's certificates are verified, or that there are none.
type Unverified interface{ Verified() }

// Reload loads the files again if one of them has changed. distrust reports that the client
// authorities have changed; see [Control.Distrust]. If a file is invalid, Reload keeps the old
// configuration and fails.
func (t *TLS) Reload() (distrust bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.current.Load()
	next, err := t.load(old)
	if err != nil {
		return false, fmt.Errorf("TLS: the certificates stay as they were: %w", err)
	}
	t.current.Store(next)
	return old != nil && old.clients != next.clients, nil
}

// load returns old if no file has changed.
func (t *TLS) load(old *generation) (*generation, error) {
	next := &generation{}
	for i, path := range []string{t.options.Cert, t.options.Key, t.options.ClientCA} {
		text, err := os.ReadFile(path)
		if err != nil && path != "" {
			return nil, err
		}
		next.files[i] = text
	}
	if old != nil && slices.EqualFunc(old.files[:], next.files[:], bytes.Equal) {
		return old, nil
	}
	cert, err := tls.X509KeyPair(next.files[0], next.files[1])
	if err != nil {
		return nil, err
	}
	if key, ok := cert.PrivateKey.(*rsa.PrivateKey); ok {
		cert.PrivateKey = newCostlyKey(key)
	}
	next.config = &tls.Config{
		MinVersion:   t.options.MinVersion,
		NextProtos:   []string{"http/1.1"},
		Certificates: []tls.Certificate{cert},
		// Without P-521, which costs the server milliseconds each time. Strangers could keep it busy with a few hundred
		// copies of one packet a second.
		CurvePreferences: []tls.CurveID{tls.X25519MLKEM768, tls.X25519, tls.CurveP256, tls.CurveP384},
	}
	if t.options.ClientCA == "" {
		return next, nil
	}
	next.clients = x509.NewCertPool()
	if !next.clients.AppendCertsFromPEM(next.files[2]) {
		return nil, fmt.Errorf("%s holds no certificate", t.options.ClientCA)
	}
	if old != nil && bytes.Equal(old.files[2], next.files[2]) {
		next.clients = old.clients
	}
	next.config.SessionTicketsDisabled = true // a session would outlive the authority of its certificate
	next.config.ClientCAs = next.clients
	next.config.ClientAuth = tls.RequestClientCert
	if t.options.RequireClient {
		next.config.ClientAuth = tls.RequireAnyClientCert
	}
	return next, nil
}

// costlyKey is a key that takes milliseconds for each handshake. It signs on at most half of the processors, so that a
// flood of handshakes does not stop the connections that are open.
type costlyKey struct {
	crypto.Signer
	signing chan struct{}
	waiting atomic.Int32
}

// mostHandshakes is how many may wait for a costly key. They hold memory even after their connections were closed.
const mostHandshakes = 512

func newCostlyKey(key crypto.Signer) *costlyKey {
	return &costlyKey{Signer: key, signing: make(chan struct{}, max(runtime.GOMAXPROCS(0)/2, 1))}
}

// Sign implements [crypto.Signer].
func (k *costlyKey) Sign(random io.Reader, digest []byte, o crypto.SignerOpts) ([]byte, error) {
	defer k.waiting.Add(-1)
	if k.waiting.Add(1) > mostHandshakes {
		return nil, errors.New("too many handshakes at once")
	}
	k.signing <- struct{}{}
	defer func() { <-k.signing }()
	return k.Signer.Sign(random, digest, o)
}

// asksClients reports whether the server asks for client certificates.
func (t *TLS) asksClients() bool { return t != nil && t.options.ClientCA != "" }

// Certificate returns the server's current certificate.
func (t *TLS) Certificate() *x509.Certificate {
	return t.current.Load().config.Certificates[0].Leaf
}

// connectionKey is the key of a connection's [verifiedBy].
type connectionKey struct{}

// verifiedBy holds the client authorities that verified a connection's certificate last.
type verifiedBy = atomic.Pointer[x509.CertPool]

// ConnContext must be set as [http.Server.ConnContext], so that a certificate is verified
// once for each connection and not for each request.
func (t *TLS) ConnContext(ctx context.Context, _ net.Conn) context.Context {
	return context.WithValue(ctx, connectionKey{}, new(verifiedBy))
}

// stillTrusted verifies a client certificate against the current client authorities, unless
// that was already done for this connection.
func (t *TLS) stillTrusted(ctx context.Context, chain []*x509.Certificate) error {
	clients := t.current.Load().clients
	verified, _ := ctx.Value(connectionKey{}).(*verifiedBy)
	if verified != nil && verified.Load() == clients {
		return nil
	}
	if err := verify(chain, clients); err != nil {
		return err
	}
	if verified != nil {
		verified.Store(clients)
	}
	return nil
}

// maxChain is how many certificates a client may send: its own, and intermediate ones in any order.
const maxChain = 6

// verify verifies the certificate of a client. It uses only keys that an authority vouches for. Package tls
// would use all that a stranger sends, a hundred times, and some take milliseconds each time.
func verify(chain []*x509.Certificate, clients *x509.CertPool) error {
	if len(chain) > maxChain {
		return fmt.Errorf("the client sent %d certificates; at most %d are accepted", len(chain), maxChain)
	}
	options := x509.VerifyOptions{
		Roots: clients, Intermediates: x509.NewCertPool(),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	rest := slices.Clone(chain[1:])
	for before := 0; len(rest) != before; { // or a stranger's are all checked again and again
		before = len(rest)
		rest = slices.DeleteFunc(rest, func(c *x509.Certificate) bool {
			_, err := c.Verify(options)
			if err == nil {
				options.Intermediates.AddCert(c)
			}
			return err == nil
		})
	}
	options.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	_, err := chain[0].Verify(options)
	return err
}

// CertificateName returns the name that identifies a client certificate: the first URI
// among its subject alternative names, else the first DNS name, else the first email
// address, else the whole subject as in RFC 2253, such as "CN=orders,O=Example".
func CertificateName(cert *x509.Certificate) string {
	switch {
	case len(cert.URIs) > 0:
		return cert.URIs[0].String()
	case len(cert.DNSNames) > 0:
		return cert.DNSNames[0]
	case len(cert.EmailAddresses) > 0:
		return cert.EmailAddresses[0]
	}
	return cert.Subject.String()
}

// principalOf returns the principal for a certificate whose grant sets no name.
func principalOf(certificate string) string {
	name := certificatePrincipal + certificate
	if store.CheckOwner(name) == nil {
		return name
	}
	sum := sha256.Sum256([]byte(certificate)) // the name is too long or not printable
	return certificatePrincipal + "sha256:" + hex.EncodeToString(sum[:])
}

// certificate finds the caller of a client certificate. TLS verified the certificate when
// the connection was made, which may be long ago, so it is checked again here.
func (c *Control) certificate(s *state, r *http.Request) (*Caller, error) {
	chain := r.TLS.PeerCertificates
	if now := c.now(); now.After(chain[0].NotAfter) || now.Before(chain[0].NotBefore) {
		return nil, unauthenticated("the client certificate has expired", true)
	}
	if err := c.options.TLS.stillTrusted(r.Context(), chain); err != nil {
		return nil, unauthenticated("the client certificate is no longer trusted", true)
	}
	name := CertificateName(chain[0])
	if caller := s.certs[name]; caller != nil {
		return c.current(caller)
	}
	return nil, &Error{Code: CodeForbidden, Detail: "the client certificate is valid, but there is no grant for it"}
}

// ticketKey is the key of the time when the certificate expires for which a ticket was issued; zero: there was none.
type ticketKey struct{}

// certificateEnd returns when the certificate expires with which a caller has identified itself, in this request or to
// get its ticket; zero: there is none.
func certificateEnd(r *http.Request, caller *Caller) time.Time {
	if end, ok := r.Context().Value(ticketKey{}).(time.Time); ok {
		return end
	}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 && caller.grant.Hash == "" {
		return r.TLS.PeerCertificates[0].NotAfter
	}
	return time.Time{}
}

// Until returns the request with a context that also ends when the caller's access ends or
// its client certificate expires. Requests that may wait need it. The caller of Until must
// call the returned function.
func Until(r *http.Request, caller *Caller) (*http.Request, func()) {
	ctx, cancel := context.WithCancelCause(callerContext{caller.ctx, r.Context()})
	stop := context.AfterFunc(r.Context(), func() { cancel(context.Cause(r.Context())) })
	done := func() { stop(); cancel(nil) }
	if at := certificateEnd(r, caller); !at.IsZero() {
		var end context.CancelFunc
		ctx, end = context.WithDeadlineCause(ctx, at, ErrEnded)
		return r.WithContext(ctx), func() { end(); done() } //nolint:contextcheck // it ends with the request's, too
	}
	return r.WithContext(ctx), done //nolint:contextcheck // as above
}

// callerContext has the values of the request's context, but ends with the caller's access. A context derived from it
// ends before a revocation returns, not soon after.
type callerContext struct {
	context.Context //nolint:containedctx // it is a context itself

	request context.Context //nolint:containedctx // it is a context itself
}

func (c callerContext) Value(key any) any {
	if v := c.Context.Value(key); v != nil { // the context package finds parents this way
		return v
	}
	return c.request.Value(key)
}
