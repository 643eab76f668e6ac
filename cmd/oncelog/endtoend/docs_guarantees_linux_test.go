package endtoend

// These tests run the cases of docs/guarantees.md, in the order of that page.

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestGuaranteeLostResponse(t *testing.T) {
	t.Parallel()
	forEachOrderProducer(t, func(t *testing.T, start orderProducerStarter) {
		g := startOrdersServer(t)
		proxy := startResponseDroppingProxy(t, g)

		proxy.wantRetryRecognised(t, start(t, proxy.url, ""), "A", func() {})

		wantOrders(t, g, "A")
	})
}

func TestGuaranteeReorderedBatches(t *testing.T) {
	t.Parallel()
	forEachOrderProducer(t, func(t *testing.T, start orderProducerStarter) {
		g := startOrdersServer(t, "--reorder-wait", "10s")
		var delaying sync.Mutex
		delay := 200 * time.Millisecond
		p := start(t, startInterceptingProxy(t, g, func(_ http.ResponseWriter, r *http.Request) bool {
			// One batch at a time is delayed, so that the next ones overtake it.
			if strings.HasSuffix(r.URL.Path, "/batches") && delaying.TryLock() {
				defer delaying.Unlock()
				time.Sleep(delay)
				// On a busy machine, a client needs longer to fill the next batches.
				delay = min(delay+100*time.Millisecond, 4*time.Second)
			}
			return false
		}), "")

		// Python and TypeScript have several batches in flight only if those are full.
		var sent []string
		waitUntil(t, startTimeout, "a batch has overtaken another", func() bool {
			burst := numberedOrders(len(sent), len(sent)+10_000)
			mustSendOrders(t, p, burst...)
			sent = append(sent, burst...)
			return g.metricValue(t, "oncelog_batches_held_total") > 0
		})

		wantOrders(t, g, sent...)
	})
}

func TestGuaranteeCrash(t *testing.T) {
	t.Parallel()
	forEachOrderProducer(t, func(t *testing.T, start orderProducerStarter) {
		g := startOrdersServer(t)
		proxy := startResponseDroppingProxy(t, g)
		p := start(t, proxy.url, "")

		// The snapshot has A, so it is current at the first crash, and stale at the second.
		proxy.wantRetryRecognised(t, p, "A", func() {
			_, err := g.client.TakeSnapshots(t.Context(), producer.SnapshotFilter{})
			must(t, err)
			wantOnlySnapshotAt(t, g, 1)
			g.restart(true)
		})
		proxy.wantRetryRecognised(t, p, "B", func() {
			wantOnlySnapshotAt(t, g, 1)
			g.restart(true)
		})
		mustSendOrders(t, p, "C")

		wantOrders(t, g, "A", "B", "C")
		if strings.Contains(p.warnings(), lostRecordsWarning) {
			t.Errorf("the client warns of a loss, although nothing is lost: %s", p.warnings())
		}
	})
}

func TestGuaranteeTakeover(t *testing.T) {
	t.Parallel()
	forEachOrderProducer(t, func(t *testing.T, start orderProducerStarter) {
		g := startOrdersServer(t, newStoreInMockS3(t).withServeFlags("--take-over-after", "0s")...)
		proxy := startResponseDroppingProxy(t, g)
		p := start(t, proxy.url, "")

		proxy.wantRetryRecognised(t, p, "A", func() {
			g.loseMachine()
			g.start()
		})
		mustSendOrders(t, p, "B")

		wantOrders(t, g, "A", "B")
	})
}

const lostRecordsWarning = "the server has lost"

func TestGuaranteeSequenceGap(t *testing.T) {
	t.Parallel()
	forEachOrderProducer(t, func(t *testing.T, start orderProducerStarter) {
		g := startOrdersServer(t)
		p := start(t, g.url, "")
		rollBackFromSequence26To2(t, g, p)

		_, err := p.send("27")

		if _, isPlainHTTP := p.(*httpOrderProducer); isPlainHTTP {
			wantErrorWithTexts(t, err, "status 409", "out-of-order-sequence", `"expectedSeq":3`)
			wantOrders(t, g, "0", "1", "2")
			return
		}
		must(t, err)
		wantOrders(t, g, "0", "1", "2", "27")
		eventually(t, func() error {
			return errorUnless(strings.Count(p.warnings(), lostRecordsWarning) == 1,
				"got the warnings %q, want one about the loss", p.warnings())
		})
	})
}

func TestGuaranteeSequenceGapOfANamedProducer(t *testing.T) {
	t.Parallel()
	forEachOrderProducer(t, func(t *testing.T, start orderProducerStarter) {
		g := startOrdersServer(t)
		p := start(t, g.url, "shop")
		rollBackFromSequence26To2(t, g, p)

		_, err := p.send("27")

		wantErrorWithTexts(t, err, "out-of-order-sequence")
		wantOrders(t, g, "0", "1", "2")
	})
}

func TestGuaranteeReplacedProducer(t *testing.T) {
	t.Parallel()
	forEachOrderProducer(t, func(t *testing.T, start orderProducerStarter) {
		g := startOrdersServer(t)
		first := start(t, g.url, "shop")
		mustSendOrders(t, first, "A")
		second := start(t, g.url, "shop")
		must(t, second.transact("B"))

		wantErrorWithTexts(t, first.transact("zombie"), "producer-fenced")
		_, err := first.send("zombie")
		wantErrorWithTexts(t, err, "producer-fenced")

		mustSendOrders(t, second, "C")
		wantOrders(t, g, "A", "B", "C")
	})
}

// TestGuaranteeWeakerDeliveryModes loses a response in the two modes that only plain HTTP and Go offer.
func TestGuaranteeWeakerDeliveryModes(t *testing.T) {
	t.Parallel()
	g := startOrdersServer(t)
	proxy := startResponseDroppingProxy(t, g)
	post := func(value string) error {
		body := strings.NewReader(`{"records":[{"valueText":"` + value + `"}]}`)
		response, err := http.Post(proxy.url+"/topics/orders/partitions/0/batches", "application/json", body)
		if err != nil {
			return err
		}
		return response.Body.Close()
	}

	proxy.dropNextResponse(func() {})
	wantErrorWithTexts(t, post("A"), "EOF")
	wantOrders(t, g, "A")
	must(t, post("A"))
	wantOrders(t, g, "A", "A")

	proxy.dropNextResponse(func() {})
	_, err := newGoOrderProducer(t, proxy.url, producer.WithDelivery(producer.AtMostOnce)).send("B")
	if got := producer.OutcomeOf(err); got != openapi.Unknown {
		t.Errorf("at most once: got the outcome %v (%v), want unknown", got, err)
	}
	wantOrders(t, g, "A", "A", "B")

	proxy.dropNextResponse(func() {})
	mustSendOrders(t, newGoOrderProducer(t, proxy.url, producer.WithDelivery(producer.AtLeastOnce)), "C")
	wantOrders(t, g, "A", "A", "B", "C", "C")
}

// TestGuaranteeEndsWithTheCall shows what sequence numbers do not deduplicate. To the server, a restarted program is
// the same as a second instance.
func TestGuaranteeEndsWithTheCall(t *testing.T) {
	t.Parallel()
	forEachOrderProducer(t, func(t *testing.T, start orderProducerStarter) {
		g := startOrdersServer(t)
		first, second := start(t, g.url, ""), start(t, g.url, "")

		mustSendOrders(t, first, "A")
		mustSendOrders(t, second, "A")
		mustSendOrders(t, first, "A")

		wantOrders(t, g, "A", "A", "A")
	})
}

func startOrdersServer(t *testing.T, flags ...string) *serverProcess {
	t.Helper()
	g := newServerProcess(t, flags...)
	g.createTopic("orders", 1, openapi.TopicConfig{})
	return g
}

// numberedOrders returns the numbers from first up to, but not including, end.
func numberedOrders(first, end int) (values []string) {
	for n := first; n < end; n++ {
		values = append(values, strconv.Itoa(n))
	}
	return values
}

func mustSendOrders(t *testing.T, p orderProducer, values ...string) {
	t.Helper()
	_, err := p.send(values...)
	must(t, err)
}

func wantOrders(t *testing.T, g *serverProcess, want ...string) {
	t.Helper()
	// A client may store text as a JSON string.
	got := strings.Fields(strings.ReplaceAll(g.oncelog("consume", "orders"), `"`, ""))
	if !slices.Equal(got, want) {
		t.Fatalf("the topic has %d records (%.200s), want %d (%.200s)",
			len(got), strings.Join(got, " "), len(want), strings.Join(want, " "))
	}
}

func wantErrorWithTexts(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got the error %v, want one with %q", err, text)
		}
	}
}

func wantOnlySnapshotAt(t *testing.T, g *serverProcess, offset int64) {
	t.Helper()
	list, err := g.client.Snapshots(t.Context(), producer.SnapshotFilter{}, producer.Page{})
	must(t, err)
	if len(list.Items) != 1 || list.Items[0].Offset != offset {
		t.Fatalf("got the snapshots %+v, want one at offset %d", list.Items, offset)
	}
}

// rollBackFromSequence26To2 stores 27 records, and restarts the server on a copy of its disk that has only three.
func rollBackFromSequence26To2(t *testing.T, g *serverProcess, p orderProducer) {
	t.Helper()
	mustSendOrders(t, p, numberedOrders(0, 3)...)
	g.stop()
	olderDisk := filepath.Join(t.TempDir(), "data")
	must(t, os.CopyFS(olderDisk, os.DirFS(g.data)))

	g.start()
	mustSendOrders(t, p, numberedOrders(3, 27)...)
	g.stop()

	g.data = olderDisk
	g.start()
	t.Cleanup(g.stop) // before the copy is deleted
}

// A responseDroppingProxy can close a client's connection after the server has stored its batch.
type responseDroppingProxy struct {
	url            string
	beforeNextDrop atomic.Pointer[func()]
}

func startResponseDroppingProxy(t *testing.T, g *serverProcess) *responseDroppingProxy {
	t.Helper()
	proxy, host := &responseDroppingProxy{}, g.listen
	proxy.url = startInterceptingProxy(t, g, func(_ http.ResponseWriter, r *http.Request) bool {
		if !strings.HasSuffix(r.URL.Path, "/batches") {
			return false
		}
		beforeDrop := proxy.beforeNextDrop.Swap(nil)
		if beforeDrop == nil {
			return false
		}

		r.RequestURI, r.URL.Scheme, r.URL.Host = "", "http", host
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Errorf("the proxy cannot forward the batch: %v", err)
			return true
		}
		defer response.Body.Close()

		(*beforeDrop)()
		panic(http.ErrAbortHandler)
	})
	return proxy
}

// dropNextResponse drops the response to the next batch, once beforeDrop has returned.
func (proxy *responseDroppingProxy) dropNextResponse(beforeDrop func()) {
	proxy.beforeNextDrop.Store(&beforeDrop)
}

// wantRetryRecognised sends a value, calls afterStore once the server has stored it, and then drops the response. The
// producer's retry must succeed as a duplicate.
func (proxy *responseDroppingProxy) wantRetryRecognised(t *testing.T, p orderProducer, value string, afterStore func()) {
	t.Helper()
	stored, mayDrop, result := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	drop := sync.OnceFunc(func() { close(mayDrop) })
	defer drop()
	proxy.dropNextResponse(func() {
		close(stored)
		<-mayDrop
	})

	go func() {
		duplicate, err := p.send(value)
		result <- errorUnless(duplicate && err == nil, "%s: got duplicate=%t and %v, want a duplicate", value, duplicate, err)
	}()
	select {
	case <-stored:
	case err := <-result:
		t.Fatalf("the send has ended before its batch was stored: %v", err)
	}

	afterStore()
	drop()
	must(t, <-result)
}
