package kafka_test

import (
	"context"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store/kafka"
)

// A breakingProxy stands between an engine and the brokers, and breaks the connections of chosen requests.
type breakingProxy struct {
	t       *testing.T
	mu      sync.Mutex
	planned []connectionBreak
}

// A connectionBreak loses the next request of a kind, or the response to it.
type connectionBreak struct {
	kind           kmsg.Key
	reachesBroker  bool
	beforeBreaking func() // may be nil
}

func lostRequest(kind kmsg.Key, meanwhile func()) connectionBreak {
	return connectionBreak{kind: kind, beforeBreaking: meanwhile}
}

func lostResponse(kind kmsg.Key, meanwhile func()) connectionBreak {
	return connectionBreak{kind: kind, reachesBroker: true, beforeBreaking: meanwhile}
}

// openBehindProxy opens an engine whose connections go through a proxy. The test fails if a planned break never happens.
func openBehindProxy(t *testing.T) (*kafka.Store, *breakingProxy) {
	t.Helper()
	proxy := &breakingProxy{t: t}
	o := kafka.Options{Logger: slog.New(slog.DiscardHandler), Brokers: brokers(t)}
	s, err := kafka.OpenWithDialer(t.Context(), o, proxy.dial)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		proxy.plan()
		_ = s.Close()
	})
	return s, proxy
}

// plan makes the proxy carry out these breaks, one after the other.
func (p *breakingProxy) plan(breaks ...connectionBreak) {
	p.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.planned) > 0 {
		p.t.Errorf("%d planned breaks have not happened, want none", len(p.planned))
	}
	p.planned = breaks
}

func (p *breakingProxy) takeBreak(kind kmsg.Key) (next connectionBreak, isDue bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.planned) == 0 || p.planned[0].kind != kind {
		return next, false
	}
	next, p.planned = p.planned[0], p.planned[1:]
	return next, true
}

func (p *breakingProxy) dial(ctx context.Context, network, address string) (net.Conn, error) {
	broker, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}

	engineSide, proxySide := net.Pipe()
	go func() {
		defer broker.Close()
		defer proxySide.Close()
		for p.forwardExchange(proxySide, broker) == nil {
			continue
		}
	}()
	return engineSide, nil
}

// forwardExchange forwards one request and its response. Like a broker, it takes a connection's requests in turn.
func (p *breakingProxy) forwardExchange(engine, broker net.Conn) error {
	request, err := readFrame(engine)
	if err != nil {
		return err
	}
	planned, isDue := p.takeBreak(kmsg.Key(binary.BigEndian.Uint16(request[4:])))

	var response []byte
	if !isDue || planned.reachesBroker {
		if _, err := broker.Write(request); err != nil {
			return err
		}
		if response, err = readFrame(broker); err != nil {
			return err
		}
	}

	if !isDue {
		_, err = engine.Write(response)
		return err
	}
	if planned.beforeBreaking != nil {
		planned.beforeBreaking()
	}
	return io.ErrClosedPipe
}

// readFrame reads a request or a response, including its length.
func readFrame(c net.Conn) ([]byte, error) {
	length := make([]byte, 4)
	if _, err := io.ReadFull(c, length); err != nil {
		return nil, err
	}

	frame := append(length, make([]byte, binary.BigEndian.Uint32(length))...)
	_, err := io.ReadFull(c, frame[4:])
	return frame, err
}
