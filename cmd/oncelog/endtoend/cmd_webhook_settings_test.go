package endtoend

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// push set refuses to drop a setting, and names each one.
func TestPushUpdateKeepsWhatSetDrops(t *testing.T) {
	t.Parallel()
	in, moved, g := newInbox(t), newInbox(t), newServerProcess(t, "--push-allow", "127.0.0.1")
	g.oncelog("topic", "create", "t")
	g.oncelog("topic", "create", "dead")
	g.oncelog("push", "set", "t", "shop", in.URL, "--secret-file", writeTempFile(t, commandSecret), "--header-file",
		writeTempFile(t, "Authorization: a"),
		"--dead-letter-topic", "dead", "--filter", "key=a", "--timeout", "5s", "--rate", "100/m")
	const update = "push update t shop "
	g.wantOutputMatches(exitOK, "push show t shop", `CONCURRENCY +LIMIT +RATE `, ` 1 +1 +100/m `)
	g.wantOutputMatches(exitOK, update+"--concurrency 16 --filter body:/n=1 --header-file "+writeTempFile(t, "X-Shop: s")+" -o json",
		`^\{`, `"secretCount":1,"headerNames":\["Authorization","X-Shop"\]`,
		`"filter":\{"body:/n":\["1"\]\},"timeoutMs":5000`, `"dead".*"concurrency":16.*"rate":1.66`)
	g.wantOutputMatches(exitUsage, update, "nothing to change")
	g.wantOutputMatches(exitUsage, update+"--clear rat", "cannot clear")
	g.wantOutputMatches(exitUsage, update+"--rate 1 --clear rate", "not both")
	g.wantOutputMatches(exitFailure, "push update t nobody --rate 1", "has no push")
	g.wantOutputMatches(exitFailure, update+moved.URL, "Authorization, X-Shop.*--clear headers")
	g.wantOutputMatches(exitOK, update+moved.URL+" --clear headers,filter --rate 500 --header-file "+writeTempFile(t, "x-shop: t")+" -o json",
		`"headerNames":\["x-shop"\]`, `"filter":null`)
	g.appendRecords("t", 0, textRecord("signed"))
	moved.awaitDelivery(textContentTypePrefix + "signed")

	set := "push set t shop " + moved.URL + " --concurrency 4"
	g.wantOutputMatches(exitFailure, set, "would lose --dead-letter-topic dead, --rate 500/s, the signing secret .*, "+
		"--timeout 5s, the header x-shop .* use oncelog push update; .* --replace")
	g.wantOutputMatches(exitOK, "push show t shop -o json", `"secretCount":1,.*"concurrency":16`)
	g.wantOutputMatches(exitOK, set+" --replace -o json", `^\{.*"secretCount":0,.*"concurrency":4`)
}

func TestPushSetKeepsEachPlaceOfAFilter(t *testing.T) {
	t.Parallel()
	in, g := newInbox(t), newServerProcess(t, "--push-allow", "127.0.0.1")
	g.oncelog("topic", "create", "t")
	set := "push set t acme " + in.URL + " -o json"
	const tenant, kind = " --filter key=acme", " --filter body:/type=paid"

	g.wantOutputMatches(exitOK, set+tenant+kind, `^\{`)
	g.wantOutputMatches(exitFailure, set, "would lose --filter body:/type=paid, --filter key=acme;")
	g.wantOutputMatches(exitFailure, set+kind, "would lose --filter key=acme;")
	g.wantOutputMatches(exitOK, set+tenant+" --filter body:/type=sent --timeout 5s", `^\{.*"sent".*"timeoutMs":5000`)
}

// source set refuses to drop a setting, and names each one.
func TestSourceUpdateKeepsWhatSetDrops(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	set := "source set t --preset hmac --header X-Sig --idempotency-key-from body:/id --secret-file " + writeTempFile(t, "old")
	g.wantOutputMatches(exitOK, set+" --key-from body:/customer --verify-token hidden --hash sha1",
		"^oncelog: created topic t\noncelog: give the sender")
	g.wantOutputMatches(exitOK, "source update t --clear hash -o json --secret-file "+writeTempFile(t, "new\nold"),
		`"keyFrom":"body:/customer","header":"X-Sig","verifyToken":"hidden","secretCount":2`)
	g.wantOutputMatches(exitUsage, "source update t", "nothing to change")
	g.wantOutputMatches(exitUsage, "source update t --clear secret", "cannot clear")
	g.wantOutputMatches(exitFailure, set, "would lose --key-from body:/customer, --verify-token …; .* use oncelog source update")
	g.wantOutputMatches(exitOK, "source show t -o json", `"keyFrom":"body:/customer"`)
	g.wantOutputMatches(exitOK, set+" --replace -o json", `"body:/id","header":"X-Sig","secretCount":1`)
}

// A key in Latin-1 must not be taken for the key that has U+FFFD in the place of its umlaut.
func TestKeyThatIsNotUTF8IsRefused(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	for _, command := range []string{"dead-letters dismiss t c", "dead-letters list t c", "push resend t c", "topic erase t"} {
		g.wantOutputMatches(exitUsage, command+" --key M\xfcller", `"M\\xfcller" is not UTF-8`)
	}
}

func TestSourceShowNamesThePeriodToRedeliver(t *testing.T) {
	t.Parallel()
	g := newServerProcess(t)
	g.oncelog("source", "set", "billing", "--secret-file", writeTempFile(t, "secret"), "--preset", "hmac", "--header",
		"Paddle-Signature", "--prefix", "h1=",
		"--signed", "{timestamp}:{body}", "--timestamp-from", "part:ts", "--verify-token", "hello",
		"--idempotency-key-from", "body:/event_id")

	for restarts, crash := range []bool{true, false} {
		stopped := time.Now().Truncate(time.Millisecond)
		g.restart(crash)
		var source openapi.Source
		if err := json.Unmarshal([]byte(g.oncelog("source", "show", "billing", "-o", "json")), &source); err != nil ||
			len(*source.Outages) != restarts+1 {
			t.Fatalf("got the source %+v, %v; want %d outages", source, err, restarts+1)
		}

		newest := (*source.Outages)[0]
		from, _ := time.Parse(time.RFC3339, newest.From)
		to, _ := time.Parse(time.RFC3339, newest.To)
		if to.Before(stopped) || !crash && from.Before(stopped) {
			t.Errorf("crash %t: got the outage %+v, want it to end after %v, and after a clean stop to begin after that too",
				crash, newest, stopped)
		}

		shown := g.oncelog("source", "show", "billing")
		for _, want := range []string{"redeliver", newest.From, newest.To, "{timestamp}:{body}", "part:ts", "hello"} {
			if !strings.Contains(shown, want) {
				t.Errorf("source show printed %q, want %q in it", shown, want)
			}
		}
	}
}
