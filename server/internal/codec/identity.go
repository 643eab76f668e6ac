package codec

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/server/internal/problem"
	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/sequence"
)

// Identity holds the numbers that make an append request safe to retry. A number that the request omits is −1.
type Identity struct {
	ProducerID, Epoch, BaseSeq int64
	ExpectedOffset             int64
}

// NoIdentity is the [Identity] of an append request that omits all four numbers.
var NoIdentity = Identity{ProducerID: -1, Epoch: -1, BaseSeq: -1, ExpectedOffset: -1}

// IdentityNames says what to call the producer's numbers in error messages, which depends on where the request
// has them.
type IdentityNames struct{ ProducerID, Epoch, BaseSeq string }

// identityPointers are the JSON pointers of the producer's numbers within a batch.
var identityPointers = IdentityNames{ProducerID: "/pid", Epoch: "/epoch", BaseSeq: "/baseSeq"}

// Apply validates the numbers, and sets them on the append a. count is the number of records in the batch.
func (id Identity) Apply(a *store.Append, count int64, names IdentityNames) error {
	if id.ExpectedOffset >= 0 {
		a.ExpectedOffset = new(id.ExpectedOffset)
	}
	if id.ProducerID < 0 && id.Epoch < 0 && id.BaseSeq < 0 {
		return nil // The append does not come from an idempotent producer.
	}

	var missing []openapi.MemberError
	require := func(name string, n int64) {
		if n < 0 {
			missing = append(missing, openapi.MemberError{
				Pointer: name,
				Detail:  "is missing; pid, epoch and baseSeq come together or not at all",
			})
		}
	}
	require(names.ProducerID, id.ProducerID)
	require(names.Epoch, id.Epoch)
	require(names.BaseSeq, id.BaseSeq)
	if len(missing) > 0 {
		return problem.Members(problem.CodeMalformed, missing...)
	}

	if id.BaseSeq > sequence.Max-count+1 {
		return problem.Invalid(names.BaseSeq,
			"the last of "+strconv.FormatInt(count, 10)+" records would have a sequence above 9007199254740991")
	}

	a.Producer = &store.ProducerSeq{ID: id.ProducerID, Epoch: id.Epoch, BaseSeq: id.BaseSeq}
	return nil
}

// mergeIdentity adds the numbers from a request's query or headers to those from its body. A number that is given
// in both must be the same in both.
func mergeIdentity(body *Identity, outside Identity) error {
	return cmp.Or(
		mergeNumber(identityPointers.ProducerID, &body.ProducerID, outside.ProducerID),
		mergeNumber(identityPointers.Epoch, &body.Epoch, outside.Epoch),
		mergeNumber(identityPointers.BaseSeq, &body.BaseSeq, outside.BaseSeq),
		mergeNumber("/expectedOffset", &body.ExpectedOffset, outside.ExpectedOffset),
	)
}

func mergeNumber(pointer string, inBody *int64, outside int64) error {
	if outside < 0 {
		return nil
	}
	if *inBody >= 0 && *inBody != outside {
		return problem.Malformed(pointer,
			fmt.Sprintf("is %d in the body, but %d in the query or the headers", *inBody, outside))
	}

	*inBody = outside
	return nil
}
