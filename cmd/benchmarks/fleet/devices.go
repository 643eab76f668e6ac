package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

// A device appends to a topic of one partition, with its own sequence numbers.
type device struct {
	PID     int64 `json:"pid"`
	nextSeq int
	topic   int
}

// A fleet has a multiple of connectionCount devices, so that each stays on one connection and its batches in order.
type fleet []device

// newFleet creates topics with the given settings, and spreads at least minDevices evenly over them.
func newFleet(s *server, minDevices, topics int, settings string) (fleet, error) {
	_, err := s.repeat(topics, func(c *connection, n int) error {
		_, err := c.call("PUT", topicPath(n), settings)
		return err
	})
	if err != nil {
		return nil, err
	}

	f := make(fleet, (minDevices+connectionCount-1)/connectionCount*connectionCount)
	shuffled := rand.Perm(len(f))
	_, err = s.repeat(len(f), func(c *connection, n int) error {
		response, err := c.call("POST", "/producers", "{}")
		if err != nil {
			return err
		}
		f[n].topic = shuffled[n] % topics
		return json.Unmarshal(response, &f[n])
	})
	return f, err
}

func topicPath(topic int) string { return fmt.Sprint("/topics/fleet-", topic) }

// appendOne is a step in which the next device sends one record.
func (f fleet) appendOne(c *connection, n int) error {
	return f[n%len(f)].send(c, newRecord(n%len(f)), 1)
}

// appendBatches returns a step in which the next device sends count records. They are made beforehand, because that
// takes longer than storing them.
func (f fleet) appendBatches(count int) step {
	batches := make([]string, 251)
	for i := range batches {
		records := make([]string, count)
		for n := range records {
			records[n] = newRecord(i)
		}
		batches[i] = strings.Join(records, ",")
	}
	return func(c *connection, n int) error { return f[n%len(f)].send(c, batches[n%len(batches)], count) }
}

func (d *device) send(c *connection, records string, count int) error {
	body := fmt.Sprintf(`{"pid":%d,"epoch":0,"baseSeq":%d,"records":[%s]}`, d.PID, d.nextSeq, records)
	response, err := c.call("POST", topicPath(d.topic)+"/partitions/0/batches", body)
	if bytes.Contains(response, []byte(`"duplicate":true`)) {
		return fmt.Errorf("a new batch counts as a duplicate: %s", response)
	}

	d.nextSeq += count
	return err
}

// newRecord returns a record whose value is a meter's reading, in about 200 bytes of JSON.
func newRecord(device int) string {
	return fmt.Sprintf(`{"value":{"device":"meter-%07d","at":%q,"voltage":%.1f,"current":%.2f,"temperature":%.1f,`+
		`"battery":%d,"signal":-%d,"firmware":"2.14.1","state":"running","site":"warehouse-%d"}}`,
		device, time.Now().UTC().Format("2006-01-02T15:04:05.000Z"), 225+rand.Float64()*10, rand.Float64()*16,
		15+rand.Float64()*20, rand.IntN(100), 40+rand.IntN(50), device%40)
}
