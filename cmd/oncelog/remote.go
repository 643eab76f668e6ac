package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/alecthomas/kong"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/textfile"
)

// remote is the server that a command talks to. The command's Run gets a client for it.
type remote struct {
	URL string `group:"Connection:" env:"ONCELOG_URL" default:"http://127.0.0.1:8080" placeholder:"URL" help:"The server. Default ${default}."`
	credentials
}

// credentials identify the client, and say which servers it trusts.
type credentials struct {
	TokenFile  string `group:"Connection:" env:"ONCELOG_TOKEN_FILE" placeholder:"FILE" help:"File with the access token. Default: the token in the environment variable ONCELOG_TOKEN."`
	CAFile     string `group:"Connection:" name:"ca-file" env:"ONCELOG_CA_FILE" placeholder:"FILE" help:"PEM file with the certificate authorities to trust. Default: those of this machine."`
	ClientCert string `group:"Connection:" env:"ONCELOG_CLIENT_CERT" placeholder:"FILE" help:"PEM file with a client certificate."`
	ClientKey  string `group:"Connection:" env:"ONCELOG_CLIENT_KEY" placeholder:"FILE" help:"PEM file with the certificate's key."`
}

// AfterApply makes the client. kong calls it after parsing.
func (r *remote) AfterApply(c *kong.Context) error {
	client, err := r.client()
	c.Bind(client)
	return err
}

// tokenVariable is not a flag, because other users of a machine can see command lines.
const tokenVariable = "ONCELOG_TOKEN"

// options are the credentials and the TLS configuration.
func (c *credentials) options() ([]producer.ClientOption, error) {
	var options []producer.ClientOption
	if c.TokenFile != "" {
		options = append(options, producer.WithTokenFile(c.TokenFile))
	} else if token := environmentToken(); token != "" {
		options = append(options, producer.WithToken(token))
	}
	config, err := c.tls()
	return append(options, producer.WithTLSConfig(config)), err
}

// environmentToken returns the token in the environment, or "".
func environmentToken() string { return textfile.Getenv(tokenVariable) }

func (c *credentials) tls() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.ClientCert != "" || c.ClientKey != "" {
		pair, err := keyPair(c.ClientCert, c.ClientKey)
		if err != nil {
			return nil, fmt.Errorf("--client-cert and --client-key: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	if c.CAFile != "" {
		var err error
		if config.RootCAs, err = authorities(c.CAFile); err != nil {
			return nil, fmt.Errorf("--ca-file: %w", err)
		}
	}
	return config, nil
}

// keyPair reads a certificate and its key.
func keyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, errCert := textfile.Read(certFile)
	key, errKey := textfile.Read(keyFile)
	if err := cmp.Or(errCert, errKey); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// authorities reads the certificates of authorities to trust.
func authorities(file string) (*x509.CertPool, error) {
	text, err := textfile.Read(file)
	pool := x509.NewCertPool()
	if err == nil && !pool.AppendCertsFromPEM(text) {
		err = fmt.Errorf("%s holds no certificate in PEM", file)
	}
	return pool, err
}

// client makes a client with further options.
func (r *remote) client(more ...producer.ClientOption) (*producer.Client, error) {
	options, err := r.options()
	if err != nil {
		return nil, err
	}
	if !strings.Contains(r.URL, "://") {
		r.URL = "http://" + r.URL
	}
	c, err := producer.NewClient(r.URL, append(options, more...)...)
	if err != nil {
		return nil, fmt.Errorf("%s (--url or ONCELOG_URL)", strings.TrimPrefix(err.Error(), "producer: "))
	}
	return c, nil
}

// explain is the message of an error as one line, with a hint if a flag can help.
func explain(err error) string {
	// errors.Join puts each error on a line. An indented line continues the one before it.
	return strings.NewReplacer("\n  ", " ", "\n", "; ").Replace(withHint(err))
}

// withHint rewords an error of the client for the command line.
func withHint(err error) string {
	e, ok := errors.AsType[*producer.Error](err)
	switch {
	case errors.Is(err, context.Canceled) || ok && e.Code == producer.CodeCanceled:
		return "interrupted"
	case !ok:
		return err.Error()
	}
	text, help := e.Error(), ""
	switch {
	case e.FromServer:
		text = fmt.Sprintf("%s [%s, request %s]", e.Detail, string(e.Code), e.RequestID)
		if e.Code == producer.CodeUnauthenticated {
			help = "; give a token with --token-file or " + tokenVariable
		}
	case e.Code == producer.CodeUnsupported:
		text = e.Detail
	case e.Code == producer.CodeDeliveryTimeout && e.Err != nil:
		text = "given up: " + explain(e.Err)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		help = "; give the authority to trust with --ca-file"
	case e.Code == producer.CodeForeignAnswer || errors.Is(err, http.ErrSchemeMismatch):
		help = "; check --url, including http or https"
	case e.Code == producer.CodeUnreachable && e.Outcome == openapi.NotApplied && e.Detail == "":
		text, help = "the server cannot be reached: "+e.Err.Error(), "; start one with oncelog serve, or choose another with --url or ONCELOG_URL"
	}
	return strings.Replace(err.Error(), e.Error(), cleanLine(text), 1) + help
}

// retrying is for commands that wait for a server that does not answer.
type retrying struct {
	GiveUpAfter time.Duration `default:"1m" placeholder:"TIME" help:"How long to retry if the server does not answer. Default ${default}."`

	outage *outage
}

// retry calls try until it succeeds, fails for good, or --give-up-after is over. That counts from the first
// failure, because a long poll may have waited for a while before.
func (r *retrying) retry(ctx context.Context, try func() error) error {
	limited, cancel := context.WithCancel(ctx)
	defer cancel()
	var last error // from before the time was over
	err := producer.Retry(limited, func() error {
		err := try()
		if e, ok := errors.AsType[*producer.Error](err); ok && e.Retryable && limited.Err() == nil {
			if last == nil {
				r.outage.begin(err, r.GiveUpAfter)
				time.AfterFunc(r.GiveUpAfter, cancel)
			}
			last = err
		}
		return err
	})
	if last != nil {
		r.outage.end(err == nil)
	}
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case limited.Err() != nil:
		return fmt.Errorf("given up: %w", cmp.Or(last, err))
	}
	return err
}

// outage tells the user why nothing happens: once when the server stops answering, however many
// calls are being retried, and once when it answers again.
type outage struct {
	out     io.Writer
	mu      sync.Mutex
	failing int // calls that are being retried
}

func (o *outage) begin(err error, limit time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failing++
	if o.failing == 1 {
		fmt.Fprintf(o.out, "oncelog: %s; retrying for up to %s\n", explain(err), formatDuration(limit))
	}
}

func (o *outage) end(ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failing--
	if o.failing == 0 && ok {
		fmt.Fprintln(o.out, "oncelog: the server answers again")
	}
}

// pause waits for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
