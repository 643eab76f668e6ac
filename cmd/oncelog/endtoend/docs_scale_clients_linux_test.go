package endtoend

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/store/storetest/testenv"
)

// eventsPerSender is enough for a wrong choice of pair to show in at least one event.
const eventsPerSender = 12

// A shardedSender sends its events to the topic orders through the sharding proxy. It is called twice with the same
// ids, and stores {"id":ID} for each. again is true in the second call.
type shardedSender func(t *testing.T, proxy string, ids []string, again bool)

var shardedSenders = map[string]shardedSender{
	"quoted-key": sendKeysWithAndWithoutQuotes,
	"id-in-body": sendIDsBesideNewKeys,
	"webhook":    sendWebhooksToTwoSpellings,
	"produce":    sendWithProduce,
	"go":         sendWithGo,
	"python":     sendWithPython,
	"typescript": sendWithTypeScript,
}

// This follows docs/scale.md with standbys. Every sender repeats its events after both standbys have taken over.
func TestScaleRecipeWithAllClientsAndATakeover(t *testing.T) {
	t.Parallel()
	target, w := newServerProcess(t), newWalkthrough(t, "scale")
	w.replacements = []string{"gateway:8080", target.listen}

	var writers, standbys []*serverProcess
	for _, address := range []string{"http://pair-1", "http://pair-2"} {
		writer, standby, pairProxy := pairBehind(t, "nginx")
		standby.launch()
		awaitResponse(t, standby.url+"/readyz", "is a standby")
		writers, standbys = append(writers, writer), append(standbys, standby)
		w.replacements = append(w.replacements, address, pairProxy)
	}

	w.runSection("1. Create the topic on each pair")
	for _, writer := range writers {
		writer.oncelog("source", "set", "orders", "--preset", "token", "--header", "X-Token",
			"--secret-file", writeTempFile(t, shardedWebhookToken), "--idempotency-key-from", "body:/id")
	}
	relays := startRelaysOfPage(w)
	proxy := runShardingProxy(t, writers, standbys)

	sendAsEverySender(t, proxy, eventsPerSender, false)
	for i := range writers {
		writers[i].stop()
		awaitResponse(t, standbys[i].url+"/readyz", "200 ")
	}
	want := sendAsEverySender(t, proxy, eventsPerSender+4, true)

	for i := range standbys {
		awaitRelay(t, standbys[i], relays[i], "orders")
	}
	got := captures(`"id": ?"(.*)"`, target.oncelog("consume", "orders"))
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the target has the %d events %q, want the %d events %q", len(got), got, len(want), want)
	}

	wantOnlyRoutesForSenders(t, proxy)
}

// sendAsEverySender sends the first n events of each sender that can run here, and returns their sorted ids.
func sendAsEverySender(t *testing.T, proxy string, n int, again bool) (sent []string) {
	t.Helper()
	for name, send := range shardedSenders {
		ids := make([]string, n)
		for i := range ids {
			ids[i] = fmt.Sprint(name, "-", i)
		}
		t.Run(name, func(t *testing.T) {
			send(t, proxy, ids, again)
			sent = append(sent, ids...)
		})
	}

	slices.Sort(sent)
	return sent
}

// The proxy must refuse POST /appends too. That route carries only batches with sequence numbers, and a producer id is
// valid on only one pair of servers.
func wantOnlyRoutesForSenders(t *testing.T, proxy string) {
	t.Helper()
	for route, want := range map[string]int{
		"GET /topics/orders/records?idempotencyKeyFrom=body:/id": http.StatusOK, // a sender's test of its URL

		"GET /topics/orders/records":              http.StatusNotFound,
		"GET /topics/orders/partitions/0/records": http.StatusNotFound,
		"DELETE /topics/orders":                   http.StatusNotFound,
		"POST /producers":                         http.StatusNotFound,
		"POST /appends":                           http.StatusNotFound,
		"POST /transactions":                      http.StatusNotFound,
	} {
		method, path, _ := strings.Cut(route, " ")
		r, err := http.NewRequestWithContext(t.Context(), method, proxy+path, nil)
		must(t, err)
		response, err := http.DefaultClient.Do(r)
		must(t, err)
		response.Body.Close()

		if response.StatusCode != want {
			t.Errorf("%s gets %d, want %d", route, response.StatusCode, want)
		}
	}
}

func shardedEvent(id string) []byte { return fmt.Appendf(nil, `{"id":%q}`, id) }

func postShardedEvent(t *testing.T, url, id string, header http.Header) {
	t.Helper()
	header.Set("Content-Type", "application/json")
	must(t, postUntilStored(t.Context(), url, header, shardedEvent(id)))
}

// Only some clients put quotes around a key, so the proxy must disregard them, as the server does.
func sendKeysWithAndWithoutQuotes(t *testing.T, proxy string, ids []string, again bool) {
	for _, id := range ids {
		key := id
		if again {
			key = `"` + id + `"`
		}
		postShardedEvent(t, proxy+"/topics/orders/records", id, http.Header{"Idempotency-Key": {key}})
	}
}

// Some HTTP libraries generate a new Idempotency-Key for each call. If the id is elsewhere in the request, the proxy
// must disregard that header, as the server does.
func sendIDsBesideNewKeys(t *testing.T, proxy string, ids []string, _ bool) {
	url := proxy + "/topics/orders/records?idempotencyKeyFrom=body:/id"
	for _, id := range ids {
		postShardedEvent(t, url, id, http.Header{"Idempotency-Key": {rand.Text()}})
	}
}

const shardedWebhookToken = "a-token-for-this-test-only"

func sendWebhooksToTwoSpellings(t *testing.T, proxy string, ids []string, again bool) {
	url := proxy + "/hooks/orders"
	if again {
		url += "/?attempt=2"
	}

	for _, id := range ids {
		// Each event has its own sender, so that the two spellings cannot lead to the same pair by chance.
		header := http.Header{"X-Token": {shardedWebhookToken}, "X-Sender": {id}, "Idempotency-Key": {rand.Text()}}
		postShardedEvent(t, url, id, header)
	}
}

func sendWithProduce(t *testing.T, proxy string, ids []string, _ bool) {
	var lines strings.Builder
	for _, id := range ids {
		fmt.Fprintf(&lines, "%s\n", shardedEvent(id))
	}

	front := &serverProcess{tb: t, url: proxy}
	front.mustRunWithInput(lines.String(), "produce", "orders", "--idempotency-key-from", "each:/id")
}

// Each client sends its first four events in one request, and the others with a key each.

func sendWithGo(t *testing.T, proxy string, ids []string, _ bool) {
	client, err := producer.NewClient(proxy)
	must(t, err)
	each := producer.EachRequest{IdempotencyKeyFrom: "each:/id", RecordKeyFrom: "body:/id"}
	for _, id := range ids[:4] {
		each.Values = append(each.Values, shardedEvent(id))
	}
	must(t, producer.Retry(t.Context(), func() error {
		_, err := client.AppendEach(t.Context(), "orders", each)
		return err
	}))

	p, err := producer.New(proxy)
	must(t, err)
	for _, id := range ids[4:] {
		_, err := p.Append(t.Context(), producer.Record{Topic: "orders", Value: shardedEvent(id)}, id)
		must(t, err)
	}
	must(t, p.Close(t.Context()))
}

func sendWithPython(t *testing.T, proxy string, ids []string, _ bool) {
	runClientScript(t, "python/src", proxy, ids, findPython(t), "-Bc", `
import sys
path, url, *ids = sys.argv[1:]
sys.path.insert(0, path)
from oncelog import Client

with Client(url) as log:
    log.append_each("orders", [{"id": id} for id in ids[:4]], idempotency_key_from="/id", key_from="/id")
    for id in ids[4:]:
        log.append("orders", {"id": id}, idempotency_key=id)`)
}

func sendWithTypeScript(t *testing.T, proxy string, ids []string, _ bool) {
	runClientScript(t, "typescript/dist/index.js", proxy, ids, testenv.FindNode(t), "--input-type=module", "-e", `
const [path, url, ...ids] = process.argv.slice(1);
const { Client } = await import(path);

const log = new Client(url);
await log.appendEach("orders", ids.slice(0, 4).map((id) => ({ id })), { idempotencyKeyFrom: "/id", keyFrom: "/id" });
await Promise.all(ids.slice(4).map((id) => log.append("orders", { id }, { idempotencyKey: id })));
await log.close();`)
}

// runClientScript runs a command, and adds the client's path, the proxy's URL and the ids to its arguments.
func runClientScript(t *testing.T, client, proxy string, ids []string, command ...string) {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("..", "..", "..", "openapi", "clients", client))
	must(t, err)

	args := slices.Concat(command[1:], []string{path, proxy}, ids)
	if output, err := exec.CommandContext(t.Context(), command[0], args...).CombinedOutput(); err != nil {
		t.Fatalf("%s has failed with %v:\n%s", command[0], err, output)
	}
}
