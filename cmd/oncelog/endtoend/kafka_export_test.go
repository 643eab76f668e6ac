package endtoend

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/producer"
)

// TestKafkaExports: a gateway searches and exports, although transaction markers take offsets between the records and
// after the last one. It refuses to erase.
func TestKafkaExports(t *testing.T) {
	t.Parallel()
	k := testCluster(t)
	g, other := k.startGateway(), k.startGateway()
	topic := "export-" + rand.Text()
	k.createTopics(g, 2, topic)
	p, err := producer.New(g.url)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close(t.Context())

	transact := func(name string) {
		t.Helper()
		if err := p.Transact(t.Context(), func(tx *producer.Tx) error {
			value := fmt.Appendf(nil, `{"to":%q}`, name)
			return errors.Join(
				tx.Send(producer.Record{Topic: topic, Partition: new(0), Value: value}),
				tx.Send(producer.Record{Topic: topic, Partition: new(1), Value: value}))
		}); err != nil {
			t.Fatal(err)
		}
	}

	// export waits for a number of lines, because a transaction's records can be read only after its markers.
	export := func(query string, lines int) (body, cursor string) {
		t.Helper()
		eventually(t, func() error {
			if body, cursor = g.download("/topics/" + topic + "/export.ndjson?" + query); strings.Count(body, "\n") != lines {
				return fmt.Errorf("the export with the query %q is %q, want %d lines", query, body, lines)
			}
			return nil
		})
		return body, cursor
	}

	transact("anna")
	first, cursor := export("", 2)
	transact("bert")
	rest, _ := export("cursor="+cursor, 2)
	if found, _ := export("contains=BERT", 2); found != rest {
		t.Errorf("the search finds\n%swant the same as the export after the cursor:\n%s", found, rest)
	}

	if again, _ := other.download("/topics/" + topic + "/export.ndjson?until=" + cursor); again != first {
		t.Errorf("another gateway exports\n%swant\n%s", again, first)
	}

	if printed := other.oncelog("consume", topic, "-o", "json", "--where", "body:/to=anna"); printed != first {
		t.Errorf("consume prints\n%swant\n%s", printed, first)
	}

	output := g.startCommand("erase", "--contains", "anna", "--yes").wait(exitFailure)
	if !strings.Contains(output, "cannot erase") {
		t.Errorf("erase printed %q, want it to say that a gateway cannot erase", output)
	}
}
