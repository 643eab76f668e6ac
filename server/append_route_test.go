package server_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

const preferByKey = "Prefer: partition=by-key"

func partitionOfKey(key string, partitions int) int {
	return batch.KeyPartition([]byte(key), partitions)
}

// Each client believes that the topic has one partition.
func TestAppendIsRoutedByTheCurrentPartitionCount(t *testing.T) {
	t.Parallel()
	for name, send := range map[string]func(e *env, id, record string) openapi.AppendResponse{
		"alone": func(e *env, id, record string) openapi.AppendResponse {
			r := e.doJSON("POST", keyedBatchPath, `{"records":[`+record+`]}`, "Idempotency-Key: "+id, preferByKey)
			return decodeBody[openapi.AppendResponse](r.wantStatus(200))
		},
		"as an item": func(e *env, id, record string) openapi.AppendResponse {
			item := fmt.Sprintf(`{"topic":"t","partition":0,"idempotencyKey":%q,"records":[%s]}`, id, record)
			r := e.unchecked().doJSON("POST", "/appends", appendsBody(item), preferByKey)
			return decodeBody[openapi.AppendsResponse](r.wantStatus(200)).Appends[0]
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := newBoltEnv(t)
			e.doJSON("PUT", "/topics/t", `{"partitions":4}`).wantStatus(201)

			for i := range 10 {
				key, id := fmt.Sprint("customer-", i), fmt.Sprint("order-", i)
				expectEqual(t, partitionOfKey(key, 4), send(e, "keyed-"+id, `{"key":"`+key+`","value":1}`).Partition)
				expectEqual(t, partitionOfKey(id, 4), send(e, id, `{"value":1}`).Partition)
			}

			e.doJSON("PATCH", "/topics/t", `{"partitions":7}`).wantStatus(200)
			for i := range 10 {
				id := fmt.Sprint("order-", i)
				retry := send(e, id, `{"value":1}`)
				expectEqual(t, []any{true, partitionOfKey(id, 4)}, []any{retry.Duplicate, retry.Partition})
			}
		})
	}
}

func TestRoutingReplacesAPartitionThatDoesNotExist(t *testing.T) {
	t.Parallel()
	e := newEnv(t, func(o *server.Options) { o.AutoCreateTopics = 2 })

	for _, id := range []string{"creates-the-topic", "finds-the-topic"} {
		r := e.doJSON("POST", "/topics/t/partitions/9/batches", batchOfValue("1"), "Idempotency-Key: "+id, preferByKey)
		expectEqual(t, partitionOfKey(id, 2), decodeBody[openapi.AppendResponse](r.wantStatus(200)).Partition)
	}
}

func TestAppendsThatKeepTheirPartition(t *testing.T) {
	t.Parallel()
	e := newEnv(t)
	e.doJSON("PUT", "/topics/t", `{"partitions":64}`).wantStatus(201)
	pid := decodeBody[openapi.ProducerID](e.do("POST", "/producers", "").wantStatus(201)).PID
	const record = `"records":[{"key":"k","value":1}]}`

	e.doJSON("POST", keyedBatchPath, `{`+record, "Idempotency-Key: no-preference").wantStatus(200)
	e.doJSON("POST", keyedBatchPath, `{"expectedOffset":1,`+record, "Idempotency-Key: condition", preferByKey).wantStatus(200)
	e.doJSON("POST", keyedBatchPath, fmt.Sprintf(`{"pid":%d,"epoch":0,"baseSeq":0,%s`, pid, record), preferByKey).wantStatus(200)

	e.wantValues("/topics/t/partitions/0", "1", "1", "1")
}

// unitSpy keeps the last write.
type unitSpy struct {
	store.Engine
	last store.Unit
}

func (s *unitSpy) Commit(ctx context.Context, u store.Unit) ([]store.Ack, error) {
	s.last = u
	return s.Engine.Commit(ctx, u)
}

func (s *unitSpy) CommitEach(ctx context.Context, units []store.Unit) ([]store.Result, error) {
	return storetest.CommitOneByOne(ctx, s, units)
}

func TestEngineLearnsWhatAnAppendWasRoutedBy(t *testing.T) {
	t.Parallel()
	spy := &unitSpy{Engine: memory.Open(memory.Options{})}
	e := newEnvWithStore(t, storetest.Gateway{Engine: spy})
	e.createTopic("t")

	for i, c := range []struct{ path, body, want string }{
		{keyedBatchPath, `{"records":[{"key":"customer","value":1}]}`, "customer"},
		{"/topics/t/records", "1", "1"},
		{"/topics/t/records?key=customer", "1", "customer"},
		{"/topics/t/records?keyFrom=body:/c", `{"c":"customer"}`, "customer"},
		{"/topics/t/records?partition=0", "1", ""},
	} {
		e.doJSON("POST", c.path, c.body, fmt.Sprint("Idempotency-Key: ", i), preferByKey).wantStatus(200)
		expectEqual(t, c.want, string(spy.last.RouteBy))
	}
}

func TestEngineLearnsTheAgeOfARetry(t *testing.T) {
	t.Parallel()
	spy := &unitSpy{Engine: memory.Open(memory.Options{})}
	e := newEnvWithStore(t, spy).unchecked()
	e.createTopic("t")
	pid := decodeBody[openapi.ProducerID](e.do("POST", "/producers", "").wantStatus(201)).PID

	for path, body := range map[string]string{
		keyedBatchPath: fmt.Sprintf(`{"pid":%d,"epoch":0,"baseSeq":0,"records":[{"value":1}]}`, pid),
		"/appends":     appendsBody(mixtureItem("t", 0, pid, 0, 0, "1")),
		"/transactions": fmt.Sprintf(
			`{"pid":%d,"epoch":0,"appends":[{"topic":"t","partition":0,"baseSeq":0,"records":[{"value":1}]}]}`, pid),
	} {
		e.doJSON("POST", path, body).wantStatus(200)
		expectEqual(t, time.Time{}, spy.last.FirstSentAt)

		e.doJSON("POST", path, body, "Oncelog-Retry-Age: 86400000").wantStatus(200)
		expectEqual(t, 24*time.Hour, time.Since(spy.last.FirstSentAt).Truncate(time.Hour))

		e.doJSON("POST", path, body, "Oncelog-Retry-Age: -1").wantProblem(malformed)
	}
}

func TestBatchWithAnOutdatedPartitionCountIsRefusedWithoutAFinding(t *testing.T) {
	t.Parallel()
	const fields = `"pid":%d,"epoch":0,"baseSeq":0,"records":[{"value":1}]`
	for name, send := range map[string]func(e *env, pid int64, partition, count int) *response{
		"alone": func(e *env, pid int64, partition, count int) *response {
			return e.doJSON("POST", fmt.Sprintf("/topics/t/partitions/%d/batches", partition),
				fmt.Sprintf("{"+fields+"}", pid), fmt.Sprint("Prefer: partition-count=", count))
		},
		"as an item": func(e *env, pid int64, partition, count int) *response {
			item := fmt.Sprintf(`{"topic":"t","partition":%d,"partitionCount":%d,`+fields+"}", partition, count, pid)
			return e.doJSON("POST", "/appends", appendsBody(item))
		},
		"in a transaction": func(e *env, _ int64, partition, count int) *response {
			const body = `{"appends":[{"topic":"t","partition":%d,"partitionCount":%d,"records":[{"value":1}]}]}`
			return e.doJSON("POST", "/transactions", fmt.Sprintf(body, partition, count), "Idempotency-Key: k")
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := newBoltEnv(t)
			e.doJSON("PUT", "/topics/t", `{"partitions":4}`).wantStatus(201)
			pid := decodeBody[openapi.ProducerID](e.doJSON("POST", "/producers", `{}`)).PID

			send(e, pid, 1, 2).wantStatus(412)
			send(e, pid, 7, 8).wantStatus(412)
			send(e, pid, 1, 4).wantStatus(200)

			expectEqual(t, 0, decodeBody[openapi.FindingList](e.get("/findings")).Open)
		})
	}
}

func TestPartitionCountMustBeANumber(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	e.doJSON("PUT", "/topics/t", `{}`).wantStatus(201)

	e.doJSON("POST", keyedBatchPath, `{"records":[{"value":1}]}`, "Prefer: partition-count=four").wantStatus(400)
}
