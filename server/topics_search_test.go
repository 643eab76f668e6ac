package server_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/observe"
)

func TestSearchTopics(t *testing.T) {
	t.Parallel()
	l := newAuthEnv(t)
	for _, name := range []string{"bank.orders", "shop.Orders", "shop.orders.old", "shop.parcels"} {
		l.createTopic(name)
	}

	search := func(text, token string) (names []string) {
		for next := ""; ; {
			page := decodeBody[openapi.TopicList](l.get("/topics?limit=1&search="+text+next, token).wantStatus(200))
			for _, topic := range page.Items {
				names = append(names, topic.Name)
			}
			if page.NextPageToken == nil {
				return names
			}
			next = "&pageToken=" + *page.NextPageToken
		}
	}

	if got := search("oRder", l.root); !slices.Equal(got, []string{"bank.orders", "shop.Orders", "shop.orders.old"}) {
		t.Errorf("an admin found %v, want the 3 topics of orders", got)
	}
	if got := search("order", l.token(t, "bank", "consume", "bank.")); !slices.Equal(got, []string{"bank.orders"}) {
		t.Errorf("a caller with a prefix found %v, want only bank.orders", got)
	}
	if got := search("none", l.root); got != nil {
		t.Errorf("found %v, want nothing", got)
	}
}

// serverWithTopics returns a server over bolt with n empty topics.
func serverWithTopics(b *testing.B, n int) *server.Server {
	b.Helper()
	const creators = 200
	st := openBolt(b, b.TempDir())
	var all sync.WaitGroup
	for first := range creators {
		all.Go(func() {
			for i := first; i < n; i += creators {
				if _, err := st.CreateTopic(b.Context(), fmt.Sprintf("customer-%06d", i), 1, store.DefaultConfig()); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}

	all.Wait()
	s, err := server.New(server.Options{})
	if err != nil {
		b.Fatal(err)
	}

	s.Serve(observe.New(st, slog.New(slog.DiscardHandler), ""))
	b.Cleanup(s.Drain)
	return s
}

// BenchmarkManyTopics reports how many times longer a request takes with 20,000 topics than with 2,000.
func BenchmarkManyTopics(b *testing.B) {
	servers := [...]*server.Server{serverWithTopics(b, 2000), serverWithTopics(b, 20_000)}
	for _, c := range [][2]string{
		{"metrics", "/metrics"}, {"page", "/topics?limit=100&totals=true"}, {"search", "/topics?search=none"},
	} {
		b.Run(c[0], func(b *testing.B) {
			var took [len(servers)]time.Duration
			for b.Loop() {
				for i, s := range servers {
					start := time.Now()
					if w := serveJSON(s, http.MethodGet, c[1], ""); w.Code != http.StatusOK {
						b.Fatalf("status = %d, want 200: %s", w.Code, w.Body)
					}
					took[i] += time.Since(start)
				}
			}
			b.ReportMetric(float64(took[1])/float64(took[0]), "times")
		})
	}
}
