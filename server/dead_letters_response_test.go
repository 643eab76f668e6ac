package server_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/memory"
)

// failingTargetResponse is a part of what the target of startFailingTarget responds.
const failingTargetResponse = "no such customer"

// startWithDeadLetter gives the push shop of the topic t one dead letter in the topic dead.
func startWithDeadLetter(t *testing.T, e *authEnv) {
	t.Helper()
	t.Cleanup(e.server.Drain)
	e.createTopic("t")
	e.createTopic("dead")

	settings, _ := startFailingTarget(t)
	e.doJSON("POST", "/topics/t/records", "1", e.root).wantStatus(200)
	e.doJSON("PUT", shopPath+"/push", settings, e.root).wantStatus(201)
	waitForDeadLetters(t, e.env, 1, e.root)
}

// storedResponse returns the header oncelog-answer of the first dead letter, as it is stored.
func storedResponse(t *testing.T, e *authEnv) string {
	t.Helper()
	list := decodeBody[openapi.RecordList](e.get("/topics/dead/partitions/0/records", e.root).wantStatus(200))
	for _, header := range list.Records[0].Headers {
		if header.Name == "oncelog-answer" {
			return header.Value
		}
	}
	t.Fatalf("got the dead letter %+v, want one with a response", list.Records[0])
	return ""
}

// appendDeadLetter appends a dead letter of the consumer shop, whose original record has the value 1.
func appendDeadLetter(e *authEnv, topic, origin, response string) {
	e.doJSON("POST", "/topics/"+topic+"/partitions/0/batches", fmt.Sprintf(`{"records":[{"value":1,"headers":[
		{"name":"oncelog-origin","value":%q},{"name":"oncelog-error","value":"500"},
		{"name":"oncelog-consumer","value":"shop"},{"name":"oncelog-id","value":"msg_1"},
		{"name":"oncelog-answer","value":%q}]}]}`, origin, response), e.root).wantStatus(200)
}

func TestOnlyAnAdminSeesTheResponseInADeadLetter(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t, withWebhooks)
	startWithDeadLetter(t, e)
	reader, adminOfLetters := e.token(t, "anna", "consume"), e.token(t, "bert", "admin", "dead")

	for _, read := range []string{"partitions/0/records", "records", "export.ndjson", "export.csv"} {
		path := "/topics/dead/" + read
		if got := e.get(path, e.root).wantStatus(200).body; bytes.Contains(got, []byte(failingTargetResponse)) {
			t.Errorf("%s = %s, want the response encrypted, because a copy reads in this way", read, got)
		}

		for _, search := range []string{"?contains=such+customer", "?where=header:oncelog-answer=%3Cb%3Eno*"} {
			e.get(path+search, e.root).wantStatus(200).wantBodyContains(failingTargetResponse)
			for _, token := range []string{reader, adminOfLetters} {
				if got := e.get(path+search, token).wantStatus(200).body; bytes.Contains(got, []byte("t/0/0")) {
					t.Errorf("%s%s = %s, want no match without admin for the push's topic", read, search, got)
				}
			}
		}

		got := e.get(path+"?contains=t/0/0", reader).wantStatus(200).body
		if !bytes.Contains(got, []byte("t/0/0")) || bytes.Contains(got, []byte(failingTargetResponse)) {
			t.Errorf("a reader's search of %s = %s, want the dead letter with its response encrypted", read, got)
		}
	}

	stored := e.unchecked().get("/topics/dead/partitions/0/records", reader, "Accept: "+batch.ContentType).wantStatus(200)
	if bytes.Contains(stored.body, []byte(failingTargetResponse)) {
		t.Errorf("the stored batch is %q, want the response encrypted", stored.body)
	}
}

func TestCachedSearchOfAnAdminIsNotValidForAReader(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t, withWebhooks)
	startWithDeadLetter(t, e)
	appendDeadLetter(e, "dead", "t/0/0", "")

	const search = "/topics/dead/partitions/0/records?contains=t/0/0&limit=1"
	condition := "If-None-Match: " + e.get(search, e.root).wantStatus(200).header.Get("ETag")

	e.get(search, e.root, condition).wantStatus(304)
	e.get(search, e.token(t, "anna", "consume"), condition).wantStatus(200)
}

// The server decrypts a response for an admin of the push's topic, wherever its header has been copied to.
func TestCopiedResponseStaysWithTheAdminsOfItsTopic(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t, withWebhooks)
	startWithDeadLetter(t, e)
	e.createTopic("other")
	e.createTopic("other-dead")
	tenant := e.token(t, "bert", "admin", "other")
	e.doJSON("PUT", "/topics/other/consumers/shop/push",
		`{"url":"http://127.0.0.1:1","deadLetterTopic":"other-dead"}`, tenant).wantStatus(201)
	e.doJSON("PATCH", "/topics/other/consumers/shop/push", `{"paused":true}`, tenant).wantStatus(200)
	e.doJSON("POST", "/topics/other/records", "1", tenant).wantStatus(200)

	appendDeadLetter(e, "other-dead", "other/0/0", storedResponse(t, e))

	const search = "/topics/other-dead/records?contains=other/0/0"
	for _, path := range []string{
		search, "/topics/other/consumers/shop/dead-letters", "/topics/other/story?partition=0&offset=0",
	} {
		got := string(e.get(path, tenant).wantStatus(200).body)
		if !strings.Contains(got, "msg_1") || strings.Contains(got, failingTargetResponse) {
			t.Errorf("%s = %s, want the dead letter without the other topic's response", path, got)
		}
	}
	e.get(search, e.root).wantStatus(200).wantBodyContains(failingTargetResponse)

	// The search says what it has left out, so that erase does.
	e.get("/topics/other-dead/partitions/0/records?contains=such+customer", tenant).
		wantStatus(200).wantBodyContains(`"undecrypted":1`)
}

func TestResponseInPlainTextIsStillShown(t *testing.T) {
	t.Parallel()
	e := newAuthEnv(t, withWebhooks)
	startWithDeadLetter(t, e)

	appendDeadLetter(e, "dead", "t/0/0", "as release 0.26 wrote it")

	e.get(shopDeadLettersPath, e.root).wantStatus(200).wantBodyContains(`"answer":"as release 0.26 wrote it"`)
	e.get("/topics/dead/records?contains=wrote+it", e.root).wantStatus(200).wantBodyContains("as release 0.26")
}

// A new secret key costs only the responses. Their dead letters stay open, and can be resent.
func TestDeadLetterOutlivesItsSecretKey(t *testing.T) {
	t.Parallel()
	settings, fixed := startFailingTarget(t)
	st := memory.Open(memory.Options{})
	first := newEnvWithStore(t, st, withWebhooks)
	first.createTopic("t")
	first.createTopic("dead")
	first.doJSON("POST", "/topics/t/records", "1").wantStatus(200)
	first.doJSON("PUT", shopPath+"/push", settings).wantStatus(201)
	waitForDeadLetters(t, first, 1)
	first.server.Drain()

	e := newEnvWithStore(t, st, withWebhooks, func(o *server.Options) {
		o.SecretKey, _ = webhook.NewKey(bytes.Repeat([]byte("new"), 11))
	})
	defer e.server.Drain()

	e.get(shopDeadLettersPath).wantStatus(200).wantBodyContains("encrypted with another secret key")
	found := decodeBody[openapi.RecordList](e.get("/topics/dead/partitions/0/records?contains=such+customer"))
	if len(found.Records) != 0 || found.Undecrypted != 1 {
		t.Errorf("search = %+v, want no match, and one dead letter counted as undecrypted", found)
	}

	fixed.Store(true)
	e.doJSON("PUT", shopPath+"/push", settings).wantStatus(200)
	e.doJSON("POST", shopResendPath, `{"partition":0,"offset":0}`).wantStatus(200).wantBodyContains("accepted")
	waitForDeadLetters(t, e, 0)
}
