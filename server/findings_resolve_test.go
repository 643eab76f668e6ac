package server_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

// The finding about a refused request needs attention until the same request succeeds, its topic is deleted or the
// finding times out. Other successful requests do not end it.
func TestRefusalsEndWithTheirCause(t *testing.T) {
	t.Parallel()
	const keyA, keyB = "Idempotency-Key: a", "Idempotency-Key: b"
	for name, run := range map[string]func(findingsProbe, *memory.Store){
		"every body is sent again": func(p findingsProbe, _ *memory.Store) {
			for _, body := range []string{"1", "1", "2"} {
				p.request(404, postToU, body)
			}
			p.request(201, "PUT /topics/u", "")
			p.request(200, postToU, "1")
			p.request(200, postToU, "3")
			p.request(200, postToT, "2")
			p.wantOpen("unknown-topic")
			p.request(200, postToU, "2")
		},

		"the handler never read the body": func(p findingsProbe, _ *memory.Store) {
			large := `"` + strings.Repeat("x", 100_000) + `"`
			p.request(404, "POST /topics/t/record", large)
			p.wantOpen("not-found")
			p.request(200, postToT, large)
		},

		"the key is sent again": func(p findingsProbe, _ *memory.Store) {
			p.request(400, postToT+"?partition=x", "1", keyA)
			p.request(200, postToT, "1", keyB)
			p.wantOpen("malformed-request")
			p.request(200, postToT, "2", keyA)
		},

		"the record key is the same": func(p findingsProbe, _ *memory.Store) {
			p.request(400, postToT+"?idempotencyKeyFrom=header:X-Id&key=back", "1")
			p.request(200, postToT+"?idempotencyKeyFrom=header:X-Id&key=front", "1", "X-Id: 1")
			p.request(200, postToT+"?keyFrom=header:x-door", "1", "X-Door: side")
			p.request(200, "POST /topics/t/partitions/0/batches", "1", "Content-Type: text/plain", "Record-Key: side")
			p.request(200, postToT, "1")
			p.wantOpen("malformed-request")
			p.request(200, postToT+"?keyFrom=header%3Ax-door", "1", "X-Door: back")
		},

		"the record key moves from a header to the URL": func(p findingsProbe, _ *memory.Store) {
			p.request(400, postToT, "1", "Record-Key: back door")
			p.request(200, postToT, "1")
			p.wantOpen("malformed-request")
			p.request(200, postToT+"?key=back+door", "1")
		},

		"the key in a selected header is sent again": func(p findingsProbe, _ *memory.Store) {
			const byID = postToT + "?idempotencyKeyFrom=header:X-Shop&idempotencyKeyFrom=header:X-Id"
			p.request(400, byID+"&partition=x", "1", "X-Shop: a", "X-Id: 1")
			p.request(200, byID, "1", "X-Shop: a", "X-Id: 2")
			p.request(200, byID, "1", "X-Shop: b", "X-Id: 1")
			p.wantOpen("malformed-request")
			p.request(200, byID, "2", "X-Shop: a", "X-Id: 1")
		},

		"a header is only a part of the key": func(p findingsProbe, _ *memory.Store) {
			const byID = postToT + "?idempotencyKeyFrom=header:X-Shop&idempotencyKeyFrom=body:/id"
			p.request(400, byID+"&partition=x", `{"id":1}`, "X-Shop: a")
			p.request(200, byID, `{"id":2}`, "X-Shop: a")
			p.wantOpen("malformed-request")
			p.request(200, byID, `{"id":1}`, "X-Shop: a")
		},

		"a reused key is replaced": func(p findingsProbe, _ *memory.Store) {
			p.request(200, postToT, "1", keyA)
			p.request(422, postToT, "2", keyA)
			p.request(200, postToT, "1", keyA)
			p.wantOpen("key-reused")
			p.request(200, postToT, "2", keyB)
		},

		"the topic is deleted": func(p findingsProbe, _ *memory.Store) {
			p.request(400, postToT+"?partition=x", "1")
			p.request(204, "DELETE /topics/t", "")
		},

		"the topic is deleted elsewhere": func(p findingsProbe, st *memory.Store) {
			p.request(400, postToT+"?partition=x", "1")
			p.wantOpen("malformed-request")
			if err := st.DeleteTopic(p.t.Context(), "t"); err != nil {
				p.t.Fatal(err)
			}
		},

		"only time ends it if the topic never existed": func(p findingsProbe, _ *memory.Store) {
			p.request(400, postToU+"?partition=x", "1")
			p.wantOpen("malformed-request")
			time.Sleep(time.Hour)
		},

		"only time ends it after too many": func(p findingsProbe, _ *memory.Store) {
			for range 1000 {
				p.request(404, "POST /topics/t/record", "1")
			}
			p.request(404, "POST /topics/t/record", "2")
			p.request(200, postToT, "1")
			p.wantOpen("not-found")
			time.Sleep(time.Hour)
		},

		"a webhook is redelivered": func(p findingsProbe, _ *memory.Store) {
			p.request(201, "PUT /topics/t/source",
				`{"preset":"token","header":"X-Pass","secrets":["sesame"],"idempotencyKeyFrom":"body:/id"}`)
			p.request(401, "POST /hooks/t", `{"id":1}`, "X-Pass: old")
			p.request(200, "POST /hooks/t", `{"id":2}`, "X-Pass: sesame")
			p.wantOpen("hook-refused")
			p.request(200, "POST /hooks/t", `{"id":1}`, "X-Pass: sesame")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runInBubble(t, func(t *testing.T, s *server.Server, st *memory.Store) {
				p := findingsProbe{t, s}
				run(p, st)
				if listed := p.wantOpen(""); len(listed) != 1 {
					t.Errorf("got findings %+v, want the resolved finding to stay listed", listed)
				}
			}, withWebhooks)
		})
	}
}

// The 401 of a normal HTTP Basic challenge raises no finding, but a wrong or missing token does.
func TestOnlyLastingAuthenticationFailuresNeedAttention(t *testing.T) {
	t.Parallel()
	for _, clustered := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			control, bearer := controlWithAdmin(t)
			basic, wrong := asBasicPassword(bearer), asBasicPassword("wrong")
			s, err := server.New(server.Options{Access: control})
			if err != nil {
				t.Fatal(err)
			}
			defer s.Drain()

			st := memory.Open(memory.Options{})
			if _, err := st.CreateTopic(t.Context(), "t", 1, store.DefaultConfig()); err != nil {
				t.Fatal(err)
			}
			s.Serve(map[bool]store.Engine{false: st, true: storetest.Gateway{Engine: st}}[clustered])
			p := findingsProbe{t, s}

			p.request(401, postToT, "1")
			p.request(200, postToT, "1", basic)
			if listed := p.wantOpen(""); len(listed) != 0 {
				t.Errorf("got findings %+v after a Basic challenge, want none", listed)
			}

			p.request(401, postToT, "1")
			p.request(200, postToT, "1", bearer)
			p.request(200, postToT, "1", basic, "User-Agent: another")
			p.wantOpen("unauthenticated")
			p.request(200, postToT, "1", basic) // the response to the challenge, over a slow link
			p.wantOpen("")

			p.request(401, postToT, "1", wrong, "Idempotency-Key: a")
			p.wantOpen("unauthenticated")
			p.request(200, postToT, "1", bearer, "Idempotency-Key: a")
			p.wantOpen("")

			p.request(401, postToT, "1", wrong)
			p.request(401, postToT, "1")
			p.request(200, postToT, "1", basic)
			p.wantOpen("unauthenticated")
		})
	}
}

// controlWithAdmin returns an access control, and the header with the token of its admin.
func controlWithAdmin(t *testing.T) (control *access.Control, header string) {
	t.Helper()
	l := &authEnv{file: access.File{Path: filepath.Join(t.TempDir(), access.FileName)}}
	header = l.token(t, "root", "admin")
	control, err := access.New(access.Options{File: l.file.Path})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(control.Close)
	return control, header
}

// A finding about a producer ends when the producer has recovered or is removed.
func TestProducerFindingsEndWithTheirCause(t *testing.T) {
	t.Parallel()
	const gap, deleteProducer = "out-of-order-sequence", "DELETE /topics/t/partitions/0/producers/0"
	for name, run := range map[string]func(*testing.T, findingsProbe){
		"deleted after a gap": func(t *testing.T, p findingsProbe) {
			appendTo(t, p.s, 0, 0, 0, farAhead, 1, http.StatusConflict)
			p.wantOpen(gap)
			p.request(204, deleteProducer, "")
		},

		"expired after a gap": func(t *testing.T, p findingsProbe) {
			appendTo(t, p.s, 0, 0, 0, farAhead, 1, http.StatusConflict)
			p.wantOpen(gap)
			p.request(200, "PATCH /topics/t", `{"producerExpiryMs":1000}`)
		},

		"name deleted before its first batch": func(t *testing.T, p findingsProbe) {
			named := decodeJSON[map[string]any](t, serveJSON(p.s, http.MethodPut, "/producers/importer", "").Body.String())
			pid, _ := named["pid"].(float64)
			appendTo(t, p.s, 0, int64(pid), 0, farAhead, 1, http.StatusConflict)
			p.wantOpen(gap)
			p.request(204, "DELETE /producers/importer", "")
		},

		"new epoch after expiry": func(t *testing.T, p findingsProbe) {
			p.request(204, deleteProducer, "")
			appendTo(t, p.s, 0, 0, 0, 2, 1, http.StatusConflict)
			p.wantOpen("producer-expired")
			appendTo(t, p.s, 0, 0, 1, farAhead, 1, http.StatusConflict)
			p.wantOpen(gap + " producer-expired") // the tombstone is older than this gap
			appendTo(t, p.s, 0, 0, 1, 0, 1, http.StatusOK)
			p.wantOpen(gap)
			p.request(204, deleteProducer, "")
		},

		"overlapping sequences are stored": func(t *testing.T, p findingsProbe) {
			appendTo(t, p.s, 0, 0, 0, 1, 3, http.StatusConflict)
			appendTo(t, p.s, 0, 0, 0, 2, 1, http.StatusOK)
			p.wantOpen("sequence-overlap")
			appendTo(t, p.s, 0, 0, 0, 3, 1, http.StatusOK)
		},

		"new epoch after a reused sequence": func(t *testing.T, p findingsProbe) {
			p.request(422, "POST /topics/t/partitions/0/batches",
				`{"pid":0,"epoch":0,"baseSeq":0,"records":[{"value":7},{"value":8}]}`)
			appendTo(t, p.s, 0, 0, 0, 2, 1, http.StatusOK)
			p.wantOpen("sequence-reused")
			appendTo(t, p.s, 0, 0, 1, 0, 1, http.StatusOK)
		},

		"deleted after fencing": func(t *testing.T, p findingsProbe) {
			appendTo(t, p.s, 0, 0, 1, 0, 1, http.StatusOK)
			appendTo(t, p.s, 0, 0, 0, 2, 1, http.StatusConflict)
			appendTo(t, p.s, 0, 0, 1, 1, 1, http.StatusOK)
			p.wantOpen("producer-fenced")
			p.request(204, deleteProducer, "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			runInBubble(t, func(t *testing.T, s *server.Server, _ *memory.Store) {
				p := findingsProbe{t, s}
				appendRecords(t, s, 2)
				run(t, p)
				p.wantOpen("")
			})
		})
	}
}
