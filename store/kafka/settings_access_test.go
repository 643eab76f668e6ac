package kafka_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/kafka"
)

// imitateDenial reports that an operation on the settings topic is not allowed.
func imitateDenial(operation kmsg.ACLOperation) func(kmsg.Response) {
	return func(response kmsg.Response) {
		r, ok := response.(*kmsg.MetadataResponse)
		if ok && len(r.Topics) == 1 && *r.Topics[0].Topic == settingsTopic {
			r.Topics[0].AuthorizedOperations &^= 1 << operation
		}
	}
}

func TestGatewayStartsWithoutTheSettingsTopicOnlyIfReadOnly(t *testing.T) {
	t.Parallel()
	const command = "--operation Read --operation Write --operation Create --topic " + settingsTopic
	for _, operation := range []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite} {
		if _, err := openWithOptions(t, kafka.Options{}, imitateDenial(operation)); err == nil ||
			!strings.Contains(err.Error(), command) {
			t.Errorf("without %s, Open = %v, want a refusal with the command that grants it", operation, err)
		}

		if _, err := openWithOptions(t, kafka.Options{ReadOnly: true}, imitateDenial(operation)); err != nil {
			t.Errorf("without %s, a read-only Open = %v, want success", operation, err)
		}
	}
}

func TestReadOnlyGatewayChangesNothing(t *testing.T) {
	t.Parallel()
	job := newIdleJob(t, open(t))
	s, err := openWithOptions(t, kafka.Options{ReadOnly: true}, func(kmsg.Response) {})
	if err != nil {
		t.Fatal(err)
	}

	g, name := newHTTPGateway(t, s), job.partition.Topic
	topic, consumer := " /topics/"+name, " /topics/"+name+"/consumers/"+name
	g.want("GET"+topic+"/records", "", 200, `"x"`)
	g.want("GET"+consumer, "", 200, `"nextOffset":1`)

	for request, body := range map[string]string{
		"POST" + topic + "/records":                         "1",
		"PUT" + topic + "-new":                              "",
		"PATCH" + topic:                                     `{"partitions":3}`,
		"DELETE" + topic + "/partitions/1/records?before=1": "",
		"DELETE" + topic:                                    "",
		"PUT" + topic + "/source":                           `{"preset":"github","secrets":["a long enough secret"]}`,
		"POST" + consumer + "/claim":                        `{"member":"m"}`,
		"PUT" + consumer + "/partitions/1":                  `{"nextOffset":0}`,
		"DELETE" + consumer:                                 "",
		"POST /producers":                                   "",
		"PUT /producers/" + name:                            "",
		"DELETE /producers/" + name:                         "",
	} {
		g.want(request, body, 403, "--kafka-read-only")
	}

	job.wantUnchanged()
	wantRecordCount(t, s, name, 2, 1)
	if _, err := s.Topic(t.Context(), name+"-new"); store.CodeOf(err) != store.CodeUnknownTopic {
		t.Errorf("the refused topic got %v, want unknown-topic", err)
	}
}
