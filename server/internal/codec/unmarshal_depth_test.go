package codec_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/server/internal/codec"
	"github.com/oncelog/oncelog/server/internal/problem"
)

func TestRefusalOfDeepJSONIsShort(t *testing.T) {
	const cause = "must not be nested more than 500 levels deep"
	for _, deep := range []string{
		strings.Repeat("[", 20_000) + strings.Repeat("]", 20_000),
		strings.Repeat(`{"a":`, 20_000) + "1" + strings.Repeat("}", 20_000),
	} {
		body := []byte(`{"records":[{"value":1},{"value":` + deep + `}]}`)
		_, errInBatch := codec.JSONBatch(body, codec.Identity{}, func() bool { return false })

		for want, err := range map[string]error{
			"the body " + cause:          codec.CheckSyntax([]byte(deep)),
			"/records/1/value: " + cause: errInBatch,
		} {
			if refusal, ok := errors.AsType[*problem.Error](err); !ok || refusal.Detail != want {
				t.Errorf("got the error %.200v, want %q", err, want)
			}
		}
	}
}
