package web_test

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestDocsCreateTheirTopicForTheFirstExample(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	p.open()

	for _, operation := range []string{"appendOneRecord", "putTopic", "deleteTopic"} {
		response := p.tryOut(operation)
		response.check(t, operation)
	}

	p.expectFailure("status of 404")
	if got := p.tryOut("appendOneRecord"); !strings.Contains(got.Body, "unknown-topic") {
		t.Errorf("after the topic's deletion, an append got %s %s, want unknown-topic", got.Status, got.Body)
	}
}
