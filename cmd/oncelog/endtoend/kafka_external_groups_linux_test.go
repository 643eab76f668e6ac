package endtoend

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/oncelog/oncelog/openapi"
)

// commitAsAnotherApplication commits offset 1 in partition 0, as a native Kafka consumer would.
func (k *cluster) commitAsAnotherApplication(group, topic string) {
	k.t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, 0, 1, -1)
	if err := kadm.NewClient(k.client).CommitAllOffsets(k.t.Context(), group, offsets); err != nil {
		k.t.Fatal(err)
	}
}

// Two consumers have the same lag and no worker. Only oncelog's own raises a finding, but both show their lag.
func TestKafkaExternalGroupRaisesNoFinding(t *testing.T) {
	t.Parallel()
	k := testCluster(t)
	g, topic := newServerProcess(t, "--kafka", k.addresses, "--stuck-after", "2s"), "shared-"+rand.Text()
	k.createTopics(g, 1, topic)
	g.appendTexts(topic, "a", "b", "c")

	external, ours := "console-"+topic, "ours-"+topic
	k.commitAsAnotherApplication(external, topic)
	g.oncelog("consumers", "seek", topic, ours, "--partition", "0", "--to", "1")

	var findings []openapi.Finding
	hasFinding := func(consumer string) bool {
		return slices.ContainsFunc(findings, func(f openapi.Finding) bool { return f.Consumer == consumer })
	}
	eventually(t, func() error {
		list, err := g.client.Findings(t.Context())
		if findings = list.Findings; err != nil || !hasFinding(ours) {
			return fmt.Errorf("got the findings %+v and the error %w, want one about our own consumer", findings, err)
		}
		return nil
	})

	if hasFinding(external) {
		t.Errorf("got the findings %+v, want none about the other application's group", findings)
	}
	metrics, _ := g.download("/metrics")
	for _, want := range []string{
		fmt.Sprintf(`oncelog_consumer_lag_records{consumer=%q,topic=%q} 2`, external, topic),
		fmt.Sprintf(`oncelog_consumer_oldest_waiting_seconds{consumer=%q`, external),
		fmt.Sprintf(`oncelog_consumer_external{consumer=%q`, external),
	} {
		if !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
}

func TestKafkaDeletingAnExternalGroupAsksFirst(t *testing.T) {
	t.Parallel()
	k := testCluster(t)
	g, topic := k.startGateway(), "shared-"+rand.Text()
	k.createTopics(g, 1, topic)
	g.appendTexts(topic, "a")

	for _, test := range []struct {
		name                              string
		isOurs                            bool
		input                             io.Reader
		wantWarning, wantQuestion, isKept bool
	}{
		{name: "declined", input: typedOnTerminal(t, "n"), wantWarning: true, wantQuestion: true, isKept: true},
		{name: "confirmed", input: typedOnTerminal(t, "y"), wantWarning: true, wantQuestion: true},
		{name: "script", input: strings.NewReader(""), wantWarning: true},
		{name: "ours", isOurs: true, input: typedOnTerminal(t, "n")},
	} {
		group := test.name + "-" + topic
		if test.isOurs {
			g.oncelog("consumers", "seek", topic, group, "--partition", "0", "--to", "1")
		} else {
			k.commitAsAnotherApplication(group, topic)
		}

		var output bytes.Buffer
		code := runCommand(t.Context(), []string{"consumers", "delete", topic, group, "--url", g.url}, test.input, &output, &output)

		warned := strings.Contains(output.String(), "another Kafka application")
		asked := strings.Contains(output.String(), "[y/N]")
		if warned != test.wantWarning || asked != test.wantQuestion {
			t.Errorf("%s: the command printed %q, want a warning: %t, and a question: %t",
				test.name, &output, test.wantWarning, test.wantQuestion)
		}
		_, err := g.client.Consumer(t.Context(), topic, group)
		exists, failed := err == nil, code != exitOK
		if exists != test.isKept || failed != test.isKept {
			t.Errorf("%s: the exit code is %d, and describing the group gets %v; want it kept: %t",
				test.name, code, err, test.isKept)
		}
	}
}
