package simulation

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// link is the network link between one program and the server, with a proxy in it.
type link struct {
	w        *world
	place    string
	up, down wire
	cut      atomic.Bool // the program has been killed
}

// newProducer returns a producer that sends its requests over the link.
func (l *link) newProducer() *producer.Producer {
	w := l.w
	p, err := producer.New(serverURL,
		producer.WithTransport(l.producerTransport()),
		producer.WithRequestTimeout(w.RequestTimeout), producer.WithMaxBlock(never),
		producer.WithBatchBytes(w.BatchBytes), producer.WithMaxInFlight(w.InFlight),
		producer.WithDeliveryTimeout(w.DeliveryTimeout))
	w.must(err)
	return p
}

func (l *link) RoundTrip(r *http.Request) (*http.Response, error) {
	w, ctx, sent := l.w, r.Context(), time.Now()
	defer r.Body.Close()
	if err := ctx.Err(); err != nil {
		return nil, err
	}

	f := w.faults.decide(r.Method != http.MethodGet, atNetwork, l.place)
	if l.cut.Load() {
		f = faultEffect{requestLost: reset}
	}

	body, err := io.ReadAll(l.up.carry(ctx, r.Body, f.rate))
	if err := errors.Join(err, sleep(ctx, w.Latency)); err != nil {
		return nil, err
	}
	if w.ProxyLimit && len(body) > sizeLimit && f.requestLost == "" {
		w.callf("%s: %s %s: the proxy refuses %d bytes", l.place, r.Method, r.URL.RequestURI(), len(body))
		return proxyPage(http.StatusRequestEntityTooLarge), nil
	}

	response, err := callWithFaults(ctx, w, f, func(ctx context.Context) (*http.Response, error) {
		return l.forward(r.Clone(ctx), body, sent)
	})
	if err == nil {
		response.Body = io.NopCloser(l.down.carry(ctx, response.Body, f.rate))
		return response, nil
	}

	w.callf("%s: %s %s, sent %v ago: %v", l.place, r.Method, r.URL.RequestURI(), time.Since(sent), err)
	if errors.Is(err, lossError{badGateway}) {
		return proxyPage(http.StatusBadGateway), nil
	}
	return nil, err
}

// forward passes a request to the server, and reads the whole response.
func (l *link) forward(r *http.Request, body []byte, sent time.Time) (*http.Response, error) {
	if r.GetBody = nil; len(body) > 0 {
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	response, err := l.w.server.Load().transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	content, err := io.ReadAll(response.Body)
	response.Body = io.NopCloser(bytes.NewReader(content))
	l.w.callf("%s: %s %s %v, sent %v ago: %d %v",
		l.place, r.Method, r.URL.RequestURI(), excerpt(body), time.Since(sent), response.StatusCode, excerpt(content))
	return response, err
}

func proxyPage(status int) *http.Response {
	return &http.Response{
		StatusCode: status,
		Header:     http.Header{"Content-Type": {"text/html"}},
		Body:       io.NopCloser(strings.NewReader("<h1>" + http.StatusText(status) + "</h1>")),
	}
}

// excerpt prints both ends of a body, if that is JSON.
type excerpt []byte

func (e excerpt) String() string {
	const end = 160
	switch text := strings.TrimSpace(string(e)); {
	case !strings.HasPrefix(text, "{"):
		return "-"
	case len(text) > 2*end:
		return text[:end] + " … " + text[len(text)-end:]
	default:
		return text
	}
}

// wire is one direction of a link. While it is slow, the bodies on it take turns, so each slows the others down.
type wire struct {
	mu     sync.Mutex
	freeAt time.Time
}

// carry returns a reader that delivers body at rate bytes a second. A rate of 0 means no limit.
func (w *wire) carry(ctx context.Context, body io.Reader, rate int) io.Reader {
	if rate == 0 {
		return body
	}
	return readerFunc(func(b []byte) (int, error) {
		const packet = 256
		n, err := body.Read(b[:min(len(b), packet)])
		if n == 0 {
			return 0, err
		}
		return n, sleep(ctx, w.reserve(time.Duration(n)*time.Second/time.Duration(rate)))
	})
}

// reserve takes the next turn on the wire, and returns the time until that turn ends.
func (w *wire) reserve(turn time.Duration) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	wait := max(time.Until(w.freeAt), 0) + turn
	w.freeAt = time.Now().Add(wait)
	return wait
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }
