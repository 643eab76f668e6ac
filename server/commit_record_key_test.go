package server_test

import (
	"encoding/base64"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/batch"
)

// prescribeRecordKey lets the subjects of the issuer "shop" write to all topics, with the record key user:{sub}.
func (l *authEnv) prescribeRecordKey(t *testing.T) {
	t.Helper()
	accepted := &access.JWT{Issuer: "shop", Audience: "oncelog", RecordKey: "user:{sub}"}
	if _, err := accepted.CopyKeys(shopKey.PEM()); err != nil {
		t.Fatal(err)
	}
	if _, err := l.file.AllowJWTs(access.Grant{JWT: accepted, Scopes: []string{"produce"}}, time.Now()); err != nil {
		t.Fatal(err)
	}
	l.reload(t)
}

type keyedWrite struct {
	name, path, media, body string
	headers                 []string
}

// writesWithRecordKey returns a request for each way to write to the topic t. If it has several records, only the last
// one has the given key, and the others have Anna's.
func writesWithRecordKey(key string, pid int64) []keyedWrite {
	const (
		records, batches = "/topics/t/records?", "/topics/t/partitions/0/batches"
		asJSON, asLines  = "application/json", "application/x-ndjson"
		first            = `{"key":"user:anna","value":1}`
	)
	last := fmt.Sprintf(`{"key":%q,"value":2}`, key)
	binary := encodeBatch(batch.Record{Key: []byte(key), KeyForm: batch.FormText, Value: []byte("2")})
	transaction := appendsBody(`{"topic":"t","partition":0,"records":[`+first+`]}`, `{"topic":"t","partition":1,"records":[`+last+`]}`)
	twoPartitions := func(partition int, lastBatch string) string {
		const item = `{"topic":"t","partition":%d,"pid":%d,"epoch":0,"baseSeq":0,%s}`
		return appendsBody(fmt.Sprintf(item, partition, pid, `"records":[`+first+`]`), fmt.Sprintf(item, partition+1, pid, lastBatch))
	}

	return []keyedWrite{
		{"record", records + "key=" + key, asJSON, "2", nil},
		{"lines", records + "key=" + key, asLines, "1\n2\n", nil},
		{"keyFrom", records + "keyFrom=body:/key", asJSON, last, nil},
		{"each", records + "keyFrom=body:/key&idempotencyKeyFrom=each:/value", asJSON, "[" + first + "," + last + "]", nil},
		{"raw batch", batches, "text/plain", "2", []string{"Record-Key: " + key}},
		{"JSON batch", batches, asJSON, `{"records":[` + first + "," + last + `]}`, nil},
		{"NDJSON batch", batches, asLines, first + "\n" + last, nil},
		{"tombstone", batches, asJSON, fmt.Sprintf(`{"records":[{"key":%q,"value":null}]}`, key), nil},
		{"binary batch", batches, batch.ContentType, binary, nil},
		{"copied", batches + "?copied=true", batch.ContentType, binary, nil},
		{"transaction", "/transactions", asJSON, transaction, []string{"Idempotency-Key: k"}},
		{"appends", "/appends", asJSON, twoPartitions(2, `"records":[`+last+`]`), nil},
		{"binary appends", "/appends", asJSON, twoPartitions(4, `"batchBase64":"`+base64.StdEncoding.EncodeToString([]byte(binary))+`"`), nil},
	}
}

func TestOneWrongRecordKeyStoresNothing(t *testing.T) {
	t.Parallel()
	l, anna := newAuthEnv(t), shopJWT("anna")
	l.prescribeRecordKey(t)
	l.doJSON("PUT", "/topics/t", `{"partitions":6}`, l.root).wantStatus(201)
	pid := l.newPID(anna)
	send := func(w keyedWrite) *response {
		return l.unchecked().do("POST", w.path, w.body, append(w.headers, anna, "Content-Type: "+w.media)...)
	}

	// There are several keys, so that some belong to another partition than Anna's.
	for _, key := range []string{"user:ben", "user:annabel", "anna"} {
		for _, w := range writesWithRecordKey(key, pid) {
			refusal := send(w)
			if stored := l.unchecked().get("/topics/t/export.ndjson", l.root).wantStatus(200).body; len(stored) > 0 {
				t.Fatalf("%s with the key %s has stored %s, want nothing", w.name, key, stored)
			}
			refusal.wantProblemDetail("forbidden", `"user:anna"`)
		}
	}
	l.doJSON("POST", "/topics/t/records", "1", anna).wantProblemDetail("forbidden", `"user:anna"`)

	for _, w := range writesWithRecordKey("user:anna", pid) {
		if got := send(w); got.status != 200 {
			t.Errorf("%s with the right key gets %d %s, want 200", w.name, got.status, got.body)
		}
	}
}

func TestWrongRecordKeyCreatesNoTopic(t *testing.T) {
	t.Parallel()
	l, anna := newAuthEnv(t, func(o *server.Options) { o.AutoCreateTopics = 1 }), shopJWT("anna")
	l.prescribeRecordKey(t)

	l.doJSON("POST", "/topics/t/records?key=user:ben", "1", anna).wantProblem("forbidden")
	l.get("/topics/t", l.root).wantProblem("unknown-topic")
	l.doJSON("POST", "/topics/t/records?key=user:anna", "1", anna).wantStatus(200)
}

func TestRecordKeyRefusesDurableStreams(t *testing.T) {
	t.Parallel()
	l := newAuthEnvWithStore(t, openBolt(t, t.TempDir()), access.Options{}, func(o *server.Options) { o.DurableStreams = true })
	e, anna := l.unchecked(), shopJWT("anna")
	appendFirst := func() *response {
		return e.doJSON("POST", "/v1/stream/old", "1", anna, "Producer-Id: p", "Producer-Epoch: 0", "Producer-Seq: 0")
	}
	l.allowSubjects(t, "produce")
	e.doJSON("PUT", "/v1/stream/old", "1", anna).wantStatus(201)
	appendFirst().wantStatus(200)

	l.prescribeRecordKey(t)
	appendFirst().wantProblemDetail("forbidden", "has no record keys")
	e.doJSON("POST", "/v1/stream/old", "2", anna).wantProblemDetail("forbidden", "has no record keys")
	e.doJSON("PUT", "/v1/stream/new", "1", anna).wantProblemDetail("forbidden", "has no record keys")
	l.get("/topics/ds.new", l.root).wantProblem("unknown-topic")
}

func TestSubjectCannotExceedTheBatchLimitWithACopiedRecord(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	l.allowSubjects(t, "produce")
	l.doJSON("PUT", "/topics/t", `{"maxBatchBytes":1024}`, l.root).wantStatus(201)

	body := encodeBatch(batch.Record{Key: make([]byte, 2048), Value: []byte("1")})
	for caller, want := range map[string]int{shopJWT("anna"): 413, l.root: 200} {
		l.do("POST", "/topics/t/partitions/0/batches?copied=true", body, caller, "Content-Type: "+batch.ContentType).wantStatus(want)
	}
}

// Records reach an engine only through Commit and CommitEach. A new route that called them directly, or made a
// checkedUnit of its own, would let a subject write under any key. Use commitWithTimeout or checkRecordKeys instead.
func TestNoRouteCommitsWithoutCheckingRecordKeys(t *testing.T) {
	t.Parallel()
	want := []string{
		"commit.go checkRecordKeys",
		"commit.go commit",
		"commit.go commitEach",
		"internal/durable/append.go commitAppend", // calls commitWithTimeout

		// Pushes and retries of dead letters need the scope admin, which no subject has.
		"webhook/push/pusher_lease.go sendOffsetCommit",
		"webhook/push_engine_adapter.go CommitDone",
		"webhook/push_engine_adapter.go CommitLetters",
		"webhook/push_engine_adapter.go commitWithDeadLetter",
		"webhook/retry_copies.go commitBatch",
	}

	var got []string
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}

		for _, declaration := range file.Decls {
			place := filepath.ToSlash(path)
			if function, ok := declaration.(*ast.FuncDecl); ok {
				place += " " + function.Name.Name
			}
			if slices.ContainsFunc(slices.Collect(ast.Preorder(declaration)), canBypassRecordKeys) {
				got = append(got, place)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	expectEqual(t, want, got)
}

func canBypassRecordKeys(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.SelectorExpr:
		return node.Sel.Name == "Commit" || node.Sel.Name == "CommitEach"
	case *ast.CompositeLit:
		return node.Type != nil && strings.Contains(types.ExprString(node.Type), "checkedUnit")
	default:
		return false
	}
}
