package main

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/server/webhook/push"
)

func TestOperatorsInConditions(t *testing.T) {
	for _, c := range []struct {
		condition filterCondition
		operator  string
		isClear   bool
	}{
		{"body:/type!=ping", "!=", true},
		{"body:/type != ping", "!=", true},
		{"header:n<=1", "<=", true},
		{"body:/total>=100", ">=", true},
		{"key==a", "==", true},
		{"body:/type!==ping", "!==", true},
		{"body:/type^=inv", "^=", false},
		{"body:/type=~inv", "=~", false},
		{"body:/total=>100", "=>", false},
		{"body:/type = ping", " = ", false},
		{"body:/type=ping", "", false},
		{"body:/id=YQ==", "", false},
		{"body:/code=a!=b", "", false},
		{"body:/a/$=x", "", false},
		{"body:/html=<p>*", "", false},
		{"body:/text=!deploy*", "", false},
	} {
		if operator, isClear := c.condition.findUnsupportedOperator(); operator != c.operator || isClear != c.isClear {
			t.Errorf("%s has %q (clear: %t), want %q (%t)", c.condition, operator, isClear, c.operator, c.isClear)
		}
	}
}

// FuzzPlaces: the command refuses no place that the server takes.
func FuzzPlaces(f *testing.F) {
	for place := range strings.FieldsSeq("key body body: body:/a~0~1/0 body:a body:/~ body:/\xff header:X header: header:COOKIE " +
		"form:a form digest digest:a each each: each:/id each:digest each:id part:t :") {
		f.Add(place)
	}

	f.Fuzz(func(t *testing.T, place string) {
		settings := openapi.SourceSettings{Preset: "github", IdempotencyKeyFrom: place}
		server := webhook.CheckSource(&openapi.SourceRequest{SourceSettings: settings, Secrets: []string{"secret"}})
		if err := (&webhookSourceFlags{IdempotencyKeyFrom: place}).validateFieldSelectors(); err != nil && server == nil {
			t.Errorf("a source may have it: %v", err)
		}
		_, server = push.NewTarget(openapi.PushRequest{URL: "https://example.org", Filter: map[string][]string{place: {"a"}}})
		if err := filterCondition(place + "=a").validate("--filter"); err != nil && server == nil &&
			!strings.Contains(place, "=") {
			t.Errorf("a push may have it: %v", err)
		}
	})
}
