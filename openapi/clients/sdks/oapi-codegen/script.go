// Command script is a smoke test for the Go client that oapi-codegen generates from the OpenAPI document into
// package oncelog. It creates a topic on a running server, appends and reads records, verifies a snapshot, and
// deletes the topic.
package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"time"

	"example.com/script/oncelog"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: script URL TOPIC TOKEN")
		os.Exit(2)
	}

	if err := run(ctx, os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, "go:", err)
		os.Exit(1)
	}
	fmt.Println("go: all steps done")
}

func run(ctx context.Context, url, topic, token string) error {
	anonymous, err := oncelog.NewClientWithResponses(url)
	if err != nil {
		return err
	}
	refused, err := anonymous.CreateTopicWithResponse(ctx, oncelog.CreateTopicRequest{Name: topic})
	if err != nil {
		return err
	}
	if p := refused.ApplicationproblemJSON401; p == nil || p.Code != oncelog.ProblemCodeUnauthenticated {
		return fmt.Errorf("a stranger creates a topic: %s", refused.Body)
	}

	client, err := oncelog.NewClientWithResponses(url, oncelog.WithRequestEditorFn(
		func(_ context.Context, r *http.Request) error {
			r.Header.Set("Authorization", "Bearer "+token)
			return nil
		}))
	if err != nil {
		return err
	}
	return (&smokeTest{client: client, topic: topic}).run(ctx)
}

type smokeTest struct {
	client *oncelog.ClientWithResponses
	topic  string
	pid    int64
	failed error // the first mismatch that expectEqual found, or nil
}

func (s *smokeTest) run(ctx context.Context) error {
	for _, step := range []func(context.Context) error{
		s.createTopicAndProducer,
		s.appendBatches,
		s.readRecords,
		s.listProducers,
		s.takeAndVerifySnapshot,
		s.deleteTopic,
	} {
		if err := step(ctx); err != nil {
			return err
		}
		if s.failed != nil {
			return s.failed
		}
	}
	return nil
}

// expectEqual sets s.failed if got differs from want, unless an earlier check has already failed.
func (s *smokeTest) expectEqual(what string, got, want any) {
	if s.failed == nil && !reflect.DeepEqual(got, want) {
		s.failed = fmt.Errorf("%s is %v, not %v", what, got, want)
	}
}

func (s *smokeTest) createTopicAndProducer(ctx context.Context) error {
	topic, err := s.client.CreateTopicWithResponse(ctx, oncelog.CreateTopicRequest{
		Name:       s.topic,
		Partitions: new(int32(1)),
	})
	if err != nil {
		return err
	}
	if topic.JSON201 == nil {
		return fmt.Errorf("create a topic: %s", topic.Body)
	}
	s.expectEqual("name", topic.JSON201.Name, s.topic)

	prefer := "random-id"
	producer, err := s.client.AllocateProducerWithResponse(ctx, &oncelog.AllocateProducerParams{Prefer: &prefer})
	if err != nil {
		return err
	}
	if producer.JSON201 == nil {
		return fmt.Errorf("take a producer id: %s", producer.Body)
	}
	s.pid = producer.JSON201.Pid
	return nil
}

func (s *smokeTest) appendBatches(ctx context.Context) error {
	batch := oncelog.AppendRequest{
		Pid:     &s.pid,
		Epoch:   new(int64(0)),
		BaseSeq: new(int64(0)),
		Records: []oncelog.AppendRecord{
			{Key: new("a"), Value: map[string]any{"n": 1}, Headers: &[]oncelog.Header{{Name: "trace", Value: "1"}}},
			{ValueText: new("two"), Timestamp: new(time.Date(2026, 1, 2, 3, 4, 5, 678e6, time.UTC))},
		},
	}
	params := &oncelog.AppendBatchParams{Prefer: new("wait=0")}

	first, err := s.client.AppendBatchWithResponse(ctx, s.topic, 0, params, batch)
	if err != nil {
		return err
	}
	if first.JSON200 == nil {
		return fmt.Errorf("append: %s", first.Body)
	}
	s.expectEqual("duplicate", first.JSON200.Duplicate, false)
	s.expectEqual("baseOffset", first.JSON200.BaseOffset, new(int64(0)))
	s.expectEqual("lastOffset", first.JSON200.LastOffset, new(int64(1)))
	s.expectEqual("nextSeq", first.JSON200.NextSeq, new(int64(2)))

	again, err := s.client.AppendBatchWithResponse(ctx, s.topic, 0, params, batch)
	if err != nil {
		return err
	}
	if again.JSON200 == nil {
		return fmt.Errorf("append again: %s", again.Body)
	}
	want := *first.JSON200
	want.Duplicate = true
	s.expectEqual("the answer to the duplicate", *again.JSON200, want)

	item := oncelog.AppendsItem{Topic: s.topic, Pid: s.pid, Records: &batch.Records}
	several, err := s.client.AppendBatchesWithResponse(ctx, oncelog.AppendsRequest{Appends: []oncelog.AppendsItem{item}})
	if err != nil {
		return err
	}
	if several.JSON200 == nil {
		return fmt.Errorf("append to several partitions: %s", several.Body)
	}
	s.expectEqual("the answers of /appends", several.JSON200.Appends, []oncelog.AppendResponse{want})

	batch.BaseSeq = new(int64(5))
	gap, err := s.client.AppendBatchWithResponse(ctx, s.topic, 0, params, batch)
	if err != nil {
		return err
	}
	if gap.ApplicationproblemJSON409 == nil {
		return fmt.Errorf("append after a gap: %s", gap.Body)
	}
	s.expectEqual("code", gap.ApplicationproblemJSON409.Code, oncelog.ProblemCodeOutOfOrderSequence)
	s.expectEqual("retryable", gap.ApplicationproblemJSON409.Retryable, true)
	s.expectEqual("outcome", gap.ApplicationproblemJSON409.Outcome, oncelog.NotApplied)
	s.expectEqual("expectedSeq", gap.ApplicationproblemJSON409.ExpectedSeq, new(int64(2)))
	return nil
}

func (s *smokeTest) readRecords(ctx context.Context) error {
	read, err := s.client.ReadRecordsWithResponse(ctx, s.topic, 0, &oncelog.ReadRecordsParams{
		Offset: new(int64(0)),
		Limit:  new(int32(10)),
	})
	if err != nil {
		return err
	}
	if read.JSON200 == nil || len(read.JSON200.Records) != 2 {
		return fmt.Errorf("read: %s", read.Body)
	}

	s.expectEqual("highWatermark", read.JSON200.HighWatermark, int64(2))
	s.expectEqual("value", read.JSON200.Records[0].Value, map[string]any{"n": 1.0})
	s.expectEqual("headers", read.JSON200.Records[0].Headers, []oncelog.Header{{Name: "trace", Value: "1"}})
	s.expectEqual("valueText", read.JSON200.Records[1].ValueText, new("two"))
	return nil
}

func (s *smokeTest) listProducers(ctx context.Context) error {
	list, err := s.client.ListPartitionProducersWithResponse(ctx, s.topic, 0, nil)
	if err != nil {
		return err
	}
	if list.JSON200 == nil || len(list.JSON200.Items) != 1 {
		return fmt.Errorf("list producers: %s", list.Body)
	}

	p := list.JSON200.Items[0]
	s.expectEqual("pid", p.Pid, s.pid)
	s.expectEqual("lastSeq", p.LastSeq, int64(1))
	s.expectEqual("counters",
		[]int64{p.Counters.Accepted, p.Counters.Duplicate, p.Counters.OutOfOrder}, []int64{1, 2, 1})

	all, err := s.client.ListProducersWithResponse(ctx, nil)
	if err != nil {
		return err
	}
	if all.JSON200 == nil || len(all.JSON200.Items) == 0 {
		return fmt.Errorf("list all producers: %s", all.Body)
	}
	return nil
}

func (s *smokeTest) takeAndVerifySnapshot(ctx context.Context) error {
	taken, err := s.client.TakeSnapshotsWithResponse(ctx, oncelog.SnapshotRequest{
		Topic:     &s.topic,
		Partition: new(int32(0)),
	})
	if err != nil {
		return err
	}
	if taken.JSON201 == nil || len(taken.JSON201.Items) != 1 {
		return fmt.Errorf("take a snapshot: %s", taken.Body)
	}
	s.expectEqual("reason", taken.JSON201.Items[0].Reason, oncelog.Request)

	verified, err := s.client.VerifySnapshotWithResponse(ctx, s.topic, 0, taken.JSON201.Items[0].Offset)
	if err != nil {
		return err
	}
	if verified.JSON200 == nil {
		return fmt.Errorf("verify a snapshot: %s", verified.Body)
	}
	s.expectEqual("match", verified.JSON200.Match, true)
	s.expectEqual("differences", len(verified.JSON200.Differences), 0)
	return nil
}

func (s *smokeTest) deleteTopic(ctx context.Context) error {
	deleted, err := s.client.DeleteTopicWithResponse(ctx, s.topic, nil)
	if err != nil {
		return err
	}
	s.expectEqual("status", deleted.StatusCode(), http.StatusNoContent)

	gone, err := s.client.DescribeTopicWithResponse(ctx, s.topic, nil)
	if err != nil {
		return err
	}
	if gone.ApplicationproblemJSON404 == nil {
		return fmt.Errorf("describe a deleted topic: %s", gone.Body)
	}
	s.expectEqual("code", gone.ApplicationproblemJSON404.Code, oncelog.ProblemCodeUnknownTopic)
	return nil
}
