package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/producer/consumer"
)

// These are the names of the workloads that only the comparison of gateways has.
const (
	namedProducer     = "A named producer, 32 partitions"
	manyWorkers       = "32 workers whose handler takes 20 ms"
	workersOnTwo      = "The same through two gateways"
	defaultPages      = "Reading default pages"
	followerDelivered = "Deliveries to 1,000 followers"
)

var gatewayLoads = []string{
	namedProducer, manyWorkers, workersOnTwo,
	oneCaller, manyCallers, oneConnection, manyConnections,
	asyncProduce, reading, working, defaultPages, followerDelivered,
}

const (
	widePartitions = 32
	wideRecords    = 1_000_000 // how many records the workloads with that many partitions store
	handlerTime    = 20 * time.Millisecond
	workerWarmUp   = 3 * time.Second
	followers      = 1000
)

// gatewayScenarios need the Go client. Their address is a list of URLs, of which most use only the first.
var gatewayScenarios = []scenario{
	{"named", widePartitions, func(ctx context.Context, c client, measured ratesByLoad) (err error) {
		measured[namedProducer], err = fillAllPartitions(ctx, urlsOf(c)[0], producer.WithName(topic))
		return err
	}},
	{"workers", widePartitions, func(ctx context.Context, c client, measured ratesByLoad) (err error) {
		urls := urlsOf(c)
		if _, err := fillAllPartitions(ctx, urls[0]); err != nil {
			return err
		}
		if measured[manyWorkers], err = measureSlowWorkers(ctx, urls[:1]); err != nil || len(urls) == 1 {
			return err
		}
		measured[workersOnTwo], err = measureSlowWorkers(ctx, urls)
		return err
	}},
	{"pages", 1, func(ctx context.Context, c client, measured ratesByLoad) (err error) {
		if _, err := measureAsyncProduce(ctx, c); err != nil {
			return err
		}
		measured[defaultPages], err = measureDefaultPages(ctx, urlsOf(c)[0])
		return err
	}},
	{"followers", 1, func(ctx context.Context, c client, measured ratesByLoad) (err error) {
		measured[followerDelivered], err = measureFollowers(ctx, c)
		return err
	}},
}

func urlsOf(c client) []string {
	own, _ := c.(oncelogClient)
	return own.urls
}

// startGatewayTargets starts two gateways of each version in front of the same broker, and a single server. It returns
// the pairs of client and server to measure, keyed by scenario name. All use the current client.
func (s *serverProcesses) startGatewayTargets(self string) (map[string][]benchmarkTarget, error) {
	current, errCurrent := s.startGatewayPair("gateway", *program)
	previous, errPrevious := s.startGatewayPair("gateway-release", *releaseServer)
	single, errSingle := s.startOncelog("single", *program)

	ours := func(client string, others ...benchmarkTarget) []benchmarkTarget {
		return append(others,
			benchmarkTarget{oncelogName, self, client, current},
			benchmarkTarget{releaseName, self, client, previous},
			benchmarkTarget{singleName, self, client, single})
	}
	native := benchmarkTarget{kafkaName, self, "franz-go", server{address: *kafka}}

	targets := map[string][]benchmarkTarget{
		"waiting": ours("oncelog", native),
		"bulk":    ours("oncelog", native),
		"http":    ours("keys"),
	}
	for _, scenario := range gatewayScenarios {
		targets[scenario.name] = ours("oncelog")
	}
	return targets, errors.Join(errCurrent, errPrevious, errSingle)
}

// startGatewayPair returns a server whose address has the URLs of two gateways, separated by a comma.
func (s *serverProcesses) startGatewayPair(name, program string) (server, error) {
	first, errFirst := s.startOncelog(name+"-1", program, "--kafka", *kafka)
	second, errSecond := s.startOncelog(name+"-2", program, "--kafka", *kafka)
	first.address += "," + second.address
	return first, errors.Join(errFirst, errSecond)
}

// printPeakMemory prints the most memory that each target's server has used since it started.
func printPeakMemory(targets []benchmarkTarget) error {
	const row = "Peak memory, MiB"

	all := results{}
	for _, target := range targets {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", target.pid))
		if err != nil {
			return err
		}

		var kib float64
		_, peak, _ := strings.Cut(string(status), "VmHWM:")
		if _, err := fmt.Sscan(peak, &kib); err != nil {
			return fmt.Errorf("read the peak memory of %s: %w", target.name, err)
		}
		all.add(target.name, ratesByLoad{row: kib / 1024})
	}

	all.printTable([]string{row}, releaseName)
	return nil
}

// fillAllPartitions sends small records to all partitions in turn without waiting, and returns the records per second.
func fillAllPartitions(ctx context.Context, url string, options ...producer.Option) (float64, error) {
	p, err := producer.New(url, options...)
	if err != nil {
		return 0, err
	}

	values := generateJSONValues(smallBytes)
	record := func(n int) producer.Record {
		return producer.Record{Topic: topic, Partition: new(n % widePartitions), Value: values[n%len(values)]}
	}
	// One record is sent before the timing starts, to open a connection and get a producer id.
	if _, err := p.Send(ctx, record(0)).Wait(ctx); err != nil {
		return 0, err
	}

	var stored atomic.Int64
	done := func(_ producer.Ack, err error) {
		if err == nil {
			stored.Add(1)
		}
	}

	start := time.Now()
	for n := range wideRecords {
		p.SendFunc(ctx, record(n), done)
	}
	if err := p.Close(ctx); err != nil || stored.Load() != wideRecords {
		return 0, errors.Join(err, fmt.Errorf("%d of %d records were stored", stored.Load(), wideRecords))
	}
	return wideRecords / time.Since(start).Seconds(), nil
}

// measureSlowWorkers returns the records per second of a new consumer that has a worker for each partition. The workers
// are spread evenly over the servers. The timing starts when they have had time to get their partitions.
func measureSlowWorkers(ctx context.Context, urls []string) (float64, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	var handled atomic.Int64
	handle := func(_ context.Context, records []producer.Stored) error {
		time.Sleep(handlerTime)
		handled.Add(int64(len(records)))
		return nil
	}

	var group errgroup.Group
	workers := consumer.Consumer{Topic: topic, Name: fmt.Sprint(topic, len(urls)), Workers: widePartitions / len(urls)}
	for _, url := range urls {
		group.Go(func() error {
			c, err := producer.NewClient(url)
			if err != nil {
				return err
			}
			if err := workers.Run(ctx, c, handle); ctx.Err() == nil {
				return fmt.Errorf("the workers stopped early: %w", err)
			}
			return nil
		})
	}

	time.Sleep(workerWarmUp)
	start, before := time.Now(), handled.Load()
	for time.Since(start) < *loadDuration*2 && handled.Load() < wideRecords*9/10 {
		time.Sleep(10 * time.Millisecond)
	}
	rate := float64(handled.Load()-before) / time.Since(start).Seconds()

	stop()
	return rate, group.Wait()
}

// readPage reads one page of partition 0 with plain HTTP, and returns the offset at which to continue.
func readPage(ctx context.Context, c *http.Client, url string, offset int64, query string) (next int64, err error) {
	target := fmt.Sprintf("%s/topics/%s/partitions/0/records?offset=%d%s", url, topic, offset, query)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target, http.NoBody)
	if err != nil {
		return 0, err
	}

	response, err := c.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()

	if _, err := io.Copy(io.Discard, response.Body); err != nil || response.StatusCode != http.StatusOK {
		return 0, errors.Join(err, fmt.Errorf("GET %s: %s", target, response.Status))
	}
	return strconv.ParseInt(response.Header.Get("Next-Offset"), 10, 64)
}

// measureDefaultPages returns the records per second of a reader that sets no limit, and so gets 100 at a time.
func measureDefaultPages(ctx context.Context, url string) (rate float64, err error) {
	var offset int64
	start := time.Now()
	for err == nil && offset < asyncRecords && time.Since(start) < *loadDuration {
		offset, err = readPage(ctx, http.DefaultClient, url, offset, "")
	}
	return float64(offset) / time.Since(start).Seconds(), err
}

// measureFollowers returns the deliveries per second to many long polls at the end of one partition. Each record is
// appended when all followers have the one before it.
func measureFollowers(ctx context.Context, c client) (float64, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	polls := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: followers}}
	delivered := make(chan error, followers)
	for range followers {
		go func() {
			for offset := int64(0); ctx.Err() == nil; {
				next, err := readPage(ctx, polls, urlsOf(c)[0], offset, "&waitMs=60000")
				if err != nil || next > offset {
					delivered <- err
				}
				offset = next
			}
		}()
	}

	value := generateJSONValues(smallBytes)[0]
	deliverOne := func() error {
		err := c.produceSync(ctx, 0, value)
		for n := 0; err == nil && n < followers; n++ {
			err = <-delivered
		}
		return err
	}

	err := deliverOne() // opens the connections
	records, start := 0, time.Now()
	for ; err == nil && time.Since(start) < *loadDuration*2; records++ {
		err = deliverOne()
	}
	return float64(records*followers) / time.Since(start).Seconds(), err
}
