package endtoend

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/oncelog/oncelog/producer"
)

// A jwtSigner is an issuer of JWTs that serves its key set.
type jwtSigner struct {
	signer  jose.Signer
	keySet  []byte
	keysURL string
}

func newJWTSigner(tb testing.TB) *jwtSigner {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}

	s := &jwtSigner{}
	if s.signer, err = jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil); err != nil {
		tb.Fatal(err)
	}
	if s.keySet, err = json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public()}}}); err != nil {
		tb.Fatal(err)
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(s.keySet) }))
	tb.Cleanup(server.Close)
	s.keysURL = server.URL
	return s
}

// grantCommand returns the arguments that let the signer's subjects append and read.
func (s *jwtSigner) grantCommand(more ...string) []string {
	return append([]string{
		"token", "create", "--issuer", "shop", "--keys", s.keysURL, "--audience", "oncelog", "--require", "sub=*",
		"--scope", "produce,consume",
	}, more...)
}

// token returns a new token that is valid for an hour.
func (s *jwtSigner) token(subject string) string { return s.tokenAcceptedFor(subject, time.Hour) }

// tokenAcceptedFor returns a token that the server accepts for about the given time, which may be negative.
func (s *jwtSigner) tokenAcceptedFor(subject string, d time.Duration) string {
	const serversLeeway = time.Minute
	expiry := time.Now().Add(d - serversLeeway).Unix()
	signed, err := s.signer.Sign(fmt.Appendf(nil, `{"iss":"shop","aud":"oncelog","sub":%q,"exp":%d}`, subject, expiry))
	if err != nil {
		panic(err)
	}
	token, _ := signed.CompactSerialize() // fails only for several signatures
	return token
}

// A subjectsWrites is a producer's batch and a keyed append of one subject, which a test can repeat with a new token.
type subjectsWrites struct {
	signer         *jwtSigner
	subject, topic string
	pid            *int64
}

// send makes both writes, and expects them to be new or to be duplicates.
func (w *subjectsWrites) send(g *serverProcess, wantDuplicates bool) {
	g.tb.Helper()
	ctx, c := context.Background(), g.clientWithToken(w.signer.token(w.subject))
	if w.pid == nil {
		id, err := c.AllocateProducer(ctx)
		if err != nil {
			g.tb.Fatal(err)
		}
		w.pid = &id.PID
	}

	ack, err := c.AppendBatch(ctx, w.topic, 0, producer.BatchOptions{Sequence: &producer.Sequence{PID: *w.pid}}, textBatch("numbered"))
	if err != nil || ack.Duplicate != wantDuplicates {
		g.tb.Fatalf("the batch of %s gets %+v, %v; want duplicate: %t", w.subject, ack, err, wantDuplicates)
	}
	ack, err = c.AppendBatch(ctx, w.topic, 0, producer.BatchOptions{IdempotencyKey: "k"}, textBatch("keyed"))
	if err != nil || ack.Duplicate != wantDuplicates {
		g.tb.Fatalf("the keyed append of %s gets %+v, %v; want duplicate: %t", w.subject, ack, err, wantDuplicates)
	}
}

// wantIDRefusedTo checks that another subject cannot use the producer id.
func (w *subjectsWrites) wantIDRefusedTo(g *serverProcess, subject string, status int) {
	g.tb.Helper()
	c := g.clientWithToken(w.signer.token(subject))
	_, err := c.AppendBatch(context.Background(), w.topic, 0, producer.BatchOptions{Sequence: &producer.Sequence{PID: *w.pid, Epoch: 1}}, textBatch("x"))
	if refusal, ok := errors.AsType[*producer.Error](err); !ok || refusal.Status != status {
		g.tb.Errorf("%s gets %v for the producer id of %s, want the status %d", subject, err, w.subject, status)
	}
}
