package endtoend

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

// The refusal must be reliable, so it is expected in 25 of 25 attempts.
func TestMinIOWithTwoPoolsIsRefused(t *testing.T) {
	p := newMinIOPrefixAt(t, "ONCELOG_TEST_MINIO_POOLS")
	for i := range 25 {
		p.wantExit(exitFailure, "several pools", "bucket", "init", p.url+strconv.Itoa(i))
	}
	if left := p.objects(); len(left) > 0 {
		t.Errorf("the probes left the objects %v, want none", left)
	}
}

// halfMiBPerSecond is the body of a request on a slow link, which all requests share.
type halfMiBPerSecond struct {
	io.ReadCloser
	link *sync.Mutex
}

func (b halfMiBPerSecond) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.link.Lock()
	defer b.link.Unlock()
	time.Sleep(time.Duration(n) * 2 * time.Second >> 20)
	return n, err
}

// A slow connection to the bucket must not count as an outage.
func TestMinIOOverASlowLink(t *testing.T) {
	p := newStoreInMinIO(t)
	to, err := url.Parse(p.endpoint)
	if err != nil {
		t.Fatal(err)
	}

	var link sync.Mutex
	proxy := httputil.NewSingleHostReverseProxy(to)
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Body = halfMiBPerSecond{r.Body, &link}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(slow.Close)

	far := *p
	far.endpoint = slow.URL
	g := far.startWriter()
	g.createTopic("orders", 1, openapi.TopicConfig{})
	standby := p.startStandby()

	var appends sync.WaitGroup
	for i := range 16 {
		noise := make([]byte, 750<<10)
		rand.Read(noise)
		appends.Go(func() {
			err := retryTransient(t.Context(), func() error { // the last ones need longer than an append waits
				_, err := g.client.AppendBatch(t.Context(), "orders", 0, producer.BatchOptions{IdempotencyKey: fmt.Sprint(i)},
					textBatch(base64.StdEncoding.EncodeToString(noise)))

				return err
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	appends.Wait()

	if g.logs.find("the bucket cannot be used; requests are refused until it can", new(any)) == nil {
		t.Error("the writer took the slow link for an outage")
	}
	awaitResponse(t, standby.url+"/readyz", "is a standby")
	standby.stop()
}
