package endtoend

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	keys "github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/fanout"
	"github.com/oncelog/oncelog/cmd/oncelog/internal/testkit"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// distancePaths are the operations that BenchmarkDistance measures. Each prepares a new server, and returns the work
// to time.
var distancePaths = []struct {
	name    string
	count   int
	unit    string // of a rate; "": the result is the time for each
	prepare func(l *latencySetup, count int) (work func())
}{
	{"append", 10, "", prepareAppends},
	{"append-to-push", 10, "", preparePushes},
	{"new-streams", 200, "streams/s", prepareStreams},
	{"produce-ids", 20_000, "records/s", prepareImport},
	{"resend", 200, "letters/s", prepareResend},
	{"consume-consumer", 10_000, "records/s", prepareConsumer},
	{"copy-records", 10_000, "records/s", func(l *latencySetup, records int) func() { return prepareCopy(l, 1, records) }},
	{"copy-topics", 32, "topics/s", func(l *latencySetup, topics int) func() { return prepareCopy(l, topics, 5) }},
	{"erase", 32, "topics/s", prepareErase},
	{"seek", 1, "", func(l *latencySetup, _ int) func() {
		return prepareCommandOnPartitions(l, "consumers", "seek", "t0", "app", "--to=latest")
	}},
	{"consume", 1, "", func(l *latencySetup, _ int) func() { return prepareCommandOnPartitions(l, "consume", "t0") }},
}

// BenchmarkDistance measures each path with the client, and with the bucket, 40 ms away. The bucket needs a MinIO.
func BenchmarkDistance(b *testing.B) {
	for _, path := range distancePaths {
		for _, far := range []string{"client", "bucket"} {
			b.Run(path.name+"/"+far, func(b *testing.B) {
				var took time.Duration
				for b.Loop() {
					took += (&latencySetup{b: b, far: far}).time(path.prepare, path.count)
				}
				each := took.Seconds() / float64(b.N*path.count)
				b.ReportMetric(0, "ns/op")
				if path.unit == "" {
					b.ReportMetric(1000*each, "ms")
				} else {
					b.ReportMetric(1/each, path.unit)
				}
			})
		}
	}
}

// BenchmarkCommandsAgainstRelease runs the same paths on loopback, with today's program and the one that ONCELOG_RELEASE
// names, in turns. Where a path has no command, both sides use today's Go client.
func BenchmarkCommandsAgainstRelease(b *testing.B) {
	release := os.Getenv("ONCELOG_RELEASE")
	if release == "" {
		b.Skip("ONCELOG_RELEASE does not name the program of a release")
	}

	for _, path := range distancePaths {
		b.Run(path.name, func(b *testing.B) {
			took := map[string]time.Duration{}
			for b.Loop() {
				for _, program := range []string{"", release, release, ""} {
					took[program] += (&latencySetup{b: b, program: program}).time(path.prepare, path.count)
				}
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(took[release].Seconds()/took[""].Seconds(), "times-as-fast")
		})
	}
}

// latencySetup starts the servers of one run, and adds network latency in front of the part that far names.
type latencySetup struct {
	b       *testing.B
	program string // of servers and commands; "": today's
	far     string // client, bucket, or "" for nothing
	servers []*serverProcess
}

// time prepares the work, returns how long it takes, and stops the servers.
func (l *latencySetup) time(prepare func(*latencySetup, int) func(), count int) time.Duration {
	work := prepare(l, count)
	began := time.Now()
	work()
	took := time.Since(began)
	for _, g := range l.servers {
		g.stop()
	}
	return took
}

func (l *latencySetup) must(err error) {
	l.b.Helper()
	if err != nil {
		l.b.Fatal(err)
	}
}

// server starts a server with the topics t0, t1 and so on, which have records of 1 KiB in each partition. It also returns
// the URL by which the measured client reaches it.
func (l *latencySetup) server(topics, partitions, records int) (g *serverProcess, url string) {
	g = newUnstartedServer(l.b, "--push-allow", "127.0.0.1", "--stream-prefix", "answer.")
	g.program = l.program
	if l.far == "bucket" {
		l.useDistantBucket(g)
	}

	g.start()
	l.servers = append(l.servers, g)
	l.must(fanout.Each(l.b.Context(), fanout.Numbers(topics), func(n int) error {
		_, err := g.client.CreateTopic(l.b.Context(), openapi.CreateTopicRequest{
			Name: fmt.Sprint("t", n), Partitions: &partitions,
		})
		return err
	}))

	p := l.producer(g.url)
	for i := range topics * partitions * records {
		r := producer.Record{
			Topic: fmt.Sprint("t", i%topics), Partition: new(i / topics % partitions), Key: fmt.Append(nil, "c", i),
			Value: kibLine(i),
		}
		p.SendFunc(l.b.Context(), r, func(_ producer.Ack, err error) {
			if err != nil {
				l.b.Error(err)
			}
		})
	}

	l.must(p.Flush(l.b.Context()))
	if l.far == "client" {
		return g, testkit.Relay(l.b, g.url, testkit.Distance)
	}
	return g, g.url
}

// useDistantBucket gives a server that has not started an empty store in a bucket that is far away.
func (l *latencySetup) useDistantBucket(g *serverProcess) {
	endpoint := os.Getenv("ONCELOG_TEST_MINIO")
	user, password := os.Getenv("ONCELOG_TEST_MINIO_USER"), os.Getenv("ONCELOG_TEST_MINIO_PASSWORD")
	if endpoint == "" {
		l.b.Skip("this needs a MinIO: run it under bash .ci/minio --")
	}

	client, err := minio.New(strings.TrimPrefix(endpoint, "http://"), &minio.Options{
		Creds: keys.NewStaticV4(user, password, ""), Region: "us-east-1", Transport: &http.Transport{DisableKeepAlives: true},
	})
	l.must(err)
	name := strings.ToLower(rand.Text())
	l.must(client.MakeBucket(l.b.Context(), name, minio.MakeBucketOptions{}))
	g.serverEnv = []string{
		"AWS_ACCESS_KEY_ID=" + user, "AWS_SECRET_ACCESS_KEY=" + password, "AWS_SESSION_TOKEN=", "AWS_REGION=us-east-1",
	}
	initialize := l.command("bucket", "init", "s3://"+name+"/log", "--bucket-endpoint", endpoint)
	initialize.Env = append(os.Environ(), g.serverEnv...)
	l.run(initialize)
	key := g.data + ".key"
	l.must(os.WriteFile(key, []byte(strings.Repeat("5a", 32)), 0o600))
	g.flags = append(g.flags, "--bucket", "s3://"+name+"/log", "--bucket-endpoint",
		testkit.Relay(l.b, endpoint, testkit.Distance), "--secret-key-file", key)
}

func (l *latencySetup) producer(url string) *producer.Producer {
	p, err := producer.New(url)
	l.must(err)
	l.b.Cleanup(func() { _ = p.Close(l.b.Context()) })
	return p
}

func (l *latencySetup) command(args ...string) *exec.Cmd {
	return exec.Command(cmp.Or(l.program, "oncelog"), args...)
}

func (l *latencySetup) run(cmd *exec.Cmd) {
	var stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = io.Discard, &stderr
	if err := cmd.Run(); err != nil {
		l.b.Fatalf("%v failed: %v\n%s", cmd.Args, err, &stderr)
	}
}

// kibLine returns a JSON value of 1 KiB with an id and a customer.
func kibLine(id int) []byte {
	return fmt.Appendf(nil, `{"id":%d,"customer":"c%[1]d","text":"%s"}`, id, strings.Repeat("x", 980))
}

// appendTo returns a function that appends a record to t0 and waits for the response. It calls it once to warm up.
func (l *latencySetup) appendTo(url string) func() {
	p := l.producer(url)
	one := func() {
		_, err := p.Send(l.b.Context(), producer.Record{Topic: "t0", Value: kibLine(0)}).Wait(l.b.Context())
		l.must(err)
	}
	one()
	return one
}

func prepareAppends(l *latencySetup, count int) func() {
	_, url := l.server(1, 1, 0)
	one := l.appendTo(url)
	return func() {
		for range count {
			one()
		}
	}
}

// preparePushes appends each record when the one before has reached a target beside the server.
func preparePushes(l *latencySetup, count int) func() {
	g, url := l.server(1, 1, 0)
	arrived := make(chan struct{}, count+1)
	target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { arrived <- struct{}{} }))
	l.b.Cleanup(target.Close)

	g.putPush("t0", "shop", openapi.PushRequest{URL: target.URL, Concurrency: new(16)})
	one := l.appendTo(url)
	<-arrived

	return func() {
		for range count {
			one()
			<-arrived
		}
	}
}

func prepareStreams(l *latencySetup, count int) func() {
	_, url := l.server(0, 0, 0)
	p := l.producer(url)
	return func() {
		sent := make([]producer.Future, count)
		for i := range sent {
			sent[i] = p.Send(l.b.Context(), producer.Record{Topic: fmt.Sprint("answer.", i), Value: []byte("Hel")})
		}
		for _, f := range sent {
			_, err := f.Wait(l.b.Context())
			l.must(err)
		}
	}
}

func prepareImport(l *latencySetup, count int) func() {
	g, url := l.server(1, 16, 0)
	var lines []byte
	for i := range count {
		lines = append(append(lines, kibLine(i)...), '\n')
	}

	l.must(os.WriteFile(g.data+".input", lines, 0o600))
	return func() {
		file, err := os.Open(g.data + ".input")
		l.must(err)
		defer file.Close()
		cmd := l.command("produce", "t0", "--idempotency-key-from", "each:/id", "--key-from", "body:/customer", "--url", url)
		cmd.Stdin = file
		l.run(cmd)
	}
}

// prepareResend has a target that refuses only one record in four, so that the push does not take it for down.
func prepareResend(l *latencySetup, count int) func() {
	g, url := l.server(1, 1, 4*count)
	g.createTopic("dead", 1, openapi.TopicConfig{})
	var repaired atomic.Bool
	target := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var customer int
		_, err := fmt.Sscanf(r.Header.Get("Oncelog-Key"), "c%d", &customer)
		if err != nil || customer%4 == 0 && !repaired.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	l.b.Cleanup(target.Close)

	g.putPush("t0", "shop", openapi.PushRequest{
		URL: target.URL, Concurrency: new(16), MaxAttempts: new(1), DeadLetterTopic: "dead",
	})
	g.awaitOpenDeadLetters("t0", count)
	repaired.Store(true)
	return func() { l.run(l.command("push", "resend", "t0", "shop", "--all", "--url", url)) }
}

// prepareConsumer closes the topic, so that the command ends.
func prepareConsumer(l *latencySetup, count int) func() {
	g, url := l.server(1, 1, count)
	_, err := g.client.CloseTopic(l.b.Context(), "t0")
	l.must(err)
	return func() { l.run(l.command("consume", "t0", "--consumer", "app", "--url", url)) }
}

func prepareCopy(l *latencySetup, topics, records int) func() {
	_, from := l.server(topics, 1, records)
	_, to := l.server(0, 0, 0)
	return func() { l.run(l.command("copy", from, to)) }
}

func prepareErase(l *latencySetup, topics int) func() {
	_, url := l.server(topics, 1, 5)
	return func() { l.run(l.command("erase", "--contains", "c100", "--yes", "--url", url)) }
}

// prepareCommandOnPartitions runs a command on a small topic with 16 partitions.
func prepareCommandOnPartitions(l *latencySetup, args ...string) func() {
	_, url := l.server(1, 16, 20)
	return func() { l.run(l.command(append(args, "--url", url)...)) }
}
