package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"regexp"
	"slices"
	"time"

	"github.com/oncelog/oncelog/producer"
)

// This file counts what a gateway asks of Kafka for ordinary reads of a backlog in many partitions.

const (
	backlogPartitions   = 256
	backlogBatches      = 40 // in each partition
	backlogBatchRecords = 25
	backlogRecordBytes  = 500
	backlogPages        = 300 // how many default pages are read

	// pauseBetweenReads lets the gateway finish the previous read, and drop what it has cached for that.
	pauseBetweenReads = 3 * time.Second
)

// A backlogRead is one way to read the backlog. Its figures are divided by its number of pages.
type backlogRead struct {
	name  string
	pages float64
	run   func(ctx context.Context, program, url string) error
}

var backlogReads = []backlogRead{
	{"backlog/default-page", backlogPages, readDefaultPages},
	{"backlog/newest", 1, awaitResponse("records?from=-1&limit=1000")},
	{"backlog/by-time", 1, awaitResponse("records?from=2020-01-01T00:00:00Z")},
	{"backlog/export-start", 1, awaitResponse("export.ndjson")},
	{"backlog/consume", 1, func(ctx context.Context, program, url string) error {
		return exec.CommandContext(ctx, program, "consume", topic, "--url", url).Run()
	}},
}

// measureBacklogReads makes each read once through each gateway. The counts include the few requests that both
// gateways make in the background.
func measureBacklogReads(
	ctx context.Context, wanted *regexp.Regexp, urls map[string]string, proxy *kafkaProxy, all results,
) error {
	reads := slices.DeleteFunc(slices.Clone(backlogReads), func(r backlogRead) bool { return !wanted.MatchString(r.name) })
	if len(reads) == 0 {
		return nil
	}
	if err := createBacklog(ctx, urls[oncelogName]); err != nil {
		return err
	}

	programs := map[string]string{oncelogName: *program, releaseName: *releaseServer}
	for _, read := range reads {
		for _, target := range []string{oncelogName, releaseName} {
			time.Sleep(pauseBetweenReads)
			proxy.takeCounts()

			start := time.Now()
			if err := read.run(ctx, programs[target], urls[target]); err != nil {
				return fmt.Errorf("%s/%s: %w", read.name, target, err)
			}

			figures := proxy.takeCounts()
			figures["ms"] = millisecondsSince(start)
			for figure, total := range figures {
				all.add(target, ratesByLoad{read.name + ", " + figure: total / read.pages})
			}
		}
	}
	return nil
}

func createBacklog(ctx context.Context, url string) error {
	topic = "t" + rand.Text()
	connected, err := connectOncelog(ctx, url, backlogPartitions)
	if err != nil {
		return err
	}
	p, _ := connected.(oncelogClient)

	values := generateJSONValues(backlogRecordBytes)
	for range backlogBatches {
		for n := range backlogPartitions * backlogBatchRecords {
			p.Send(ctx, producer.Record{Topic: topic, Partition: new(n / backlogBatchRecords), Value: values[n%len(values)]})
		}
		if err := p.Flush(ctx); err != nil {
			return err
		}
	}
	return p.Close(ctx)
}

func readDefaultPages(ctx context.Context, _, url string) error {
	c, err := producer.NewClient(url)
	if err != nil {
		return err
	}

	var read producer.Read
	for range backlogPages {
		page, err := c.TopicRecords(ctx, topic, read)
		if err != nil {
			return err
		}
		if len(page.Records) == 0 {
			return errors.New("a page of the backlog was empty")
		}
		read.Cursor = page.Cursor
	}
	return nil
}

// awaitResponse returns a read that requests a path below the topic, and ends at the first byte of the response's body.
func awaitResponse(path string) func(ctx context.Context, program, url string) error {
	return func(ctx context.Context, _, url string) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/topics/"+topic+"/"+path, http.NoBody)
		if err != nil {
			return err
		}

		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()

		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("GET %s: %s", path, response.Status)
		}
		_, err = response.Body.Read(make([]byte, 1))
		return err
	}
}
