package endtoend

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

// appendText appends one record of a text, without a producer id.
func appendText(t *testing.T, g *serverProcess, topic, text string) {
	t.Helper()
	if _, err := g.client.Append(t.Context(), topic, 0, openapi.AppendRequest{Records: []openapi.AppendRecord{{ValueText: &text}}}); err != nil {
		t.Fatal(err)
	}
}
