package server_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/memory"
	"github.com/oncelog/oncelog/store/storetest"
)

func TestServerSaysWhetherItIsAGateway(t *testing.T) {
	t.Parallel()
	for want, engine := range map[bool]store.Engine{
		false: memory.Open(memory.Options{}),
		true:  storetest.Gateway{Engine: memory.Open(memory.Options{})},
	} {
		e := newEnvWithStore(t, engine)
		for response, got := range map[string]bool{
			"limits":      decodeBody[openapi.Limits](e.get("/limits")).IsGateway,
			"new topic":   decodeBody[openapi.Topic](e.doJSON("PUT", "/topics/t", "{}")).IsGateway,
			"description": decodeBody[openapi.Topic](e.get("/topics/t")).IsGateway,
			"list":        decodeBody[openapi.TopicList](e.get("/topics")).Items[0].IsGateway,
		} {
			if got != want {
				t.Errorf("%s: isGateway is %t, want %t", response, got, want)
			}
		}
	}
}
