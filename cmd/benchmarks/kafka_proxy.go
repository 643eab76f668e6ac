package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"net"
	"sync/atomic"
	"time"
)

const (
	brokerRoundTrip      = time.Millisecond
	describeProducersKey = 61 // the API key of Kafka's DescribeProducers request
)

// A kafkaProxy imitates a broker on another machine, and counts what gateways ask of it.
type kafkaProxy struct {
	requests, producerLists, responseBytes atomic.Int64
}

// startKafkaProxy listens at the address that the broker advertises, until ctx ends.
func startKafkaProxy(ctx context.Context, advertised, broker string) (*kafkaProxy, error) {
	p := &kafkaProxy{}
	_, err := serveTCP(ctx, advertised, func(client net.Conn) {
		counted := &countedKafkaConn{Conn: client, proxy: p, input: bufio.NewReader(client)}
		forwardWithDelay(counted, broker, brokerRoundTrip)
	})
	return p, err
}

// takeCounts returns the figures since the previous call.
func (p *kafkaProxy) takeCounts() map[string]float64 {
	return map[string]float64{
		"requests to Kafka":  float64(p.requests.Swap(0)),
		"lists of producers": float64(p.producerLists.Swap(0)),
		"KiB from Kafka":     float64(p.responseBytes.Swap(0)) / 1024,
	}
}

// A countedKafkaConn is a gateway's connection to a kafkaProxy.
type countedKafkaConn struct {
	net.Conn
	proxy       *kafkaProxy
	input       *bufio.Reader
	unreadBytes int // of the current request
}

// Read stops at the end of each request, so that it sees the size and the API key with which the next one begins.
func (c *countedKafkaConn) Read(buffer []byte) (int, error) {
	const sizeBytes, keyBytes = 4, 2

	if c.unreadBytes == 0 {
		header, err := c.input.Peek(sizeBytes + keyBytes)
		if err != nil {
			return 0, err
		}

		c.unreadBytes = sizeBytes + int(binary.BigEndian.Uint32(header))
		c.proxy.requests.Add(1)
		if binary.BigEndian.Uint16(header[sizeBytes:]) == describeProducersKey {
			c.proxy.producerLists.Add(1)
		}
	}

	n, err := c.input.Read(buffer[:min(len(buffer), c.unreadBytes)])
	c.unreadBytes -= n
	return n, err
}

func (c *countedKafkaConn) Write(response []byte) (int, error) {
	c.proxy.responseBytes.Add(int64(len(response)))
	return c.Conn.Write(response)
}
