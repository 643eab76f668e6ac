package openapi

// These are the values of [Problem.Reason] and [MemberError.Reason]. [ProblemType.Reasons] says which error codes have
// them, and what they mean.
const (
	ReasonNoIdempotencyKey = "no-idempotency-key"
	ReasonPartitionsAdded  = "partitions-added"
	ReasonScopeMissing     = "scope-missing"
	ReasonTopicNotCovered  = "topic-not-covered"
	ReasonUnknownName      = "unknown-name"
)

// ProblemReason describes one value of [Problem.Reason] on the help page of an error code.
type ProblemReason struct {
	Name string
	// Meaning is one line, in which text between backquotes is rendered as code.
	Meaning string
}
