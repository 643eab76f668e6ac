package produce

import (
	"strings"
	"testing"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestHintForAMissingKeyDependsOnlyOnTheReason(t *testing.T) {
	t.Parallel()
	for fault, wantsHint := range map[openapi.MemberError]bool{
		{Pointer: "/0", Detail: "lacks its id", Reason: openapi.ReasonNoIdempotencyKey}: true,
		{Pointer: "/0", Detail: "has no idempotency key"}:                               false,
	} {
		rejection := &producer.Error{Problem: &openapi.Problem{Errors: []openapi.MemberError{fault}}}

		err := withInputLineNumber(rejection, make([]input.Record, 1))

		if strings.HasSuffix(err.Error(), missingKeyHint) != wantsHint {
			t.Errorf("%+v becomes %q, want a hint: %t", fault, err, wantsHint)
		}
	}
}
