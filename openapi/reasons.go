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

// Reasons returns the values that [Problem.Reason] can have with this code.
func (p *ProblemType) Reasons() []ProblemReason {
	switch p.Code {
	case "malformed-request":
		return []ProblemReason{
			{ReasonNoIdempotencyKey, "A record has no usable idempotency key where `idempotencyKeyFrom=each:…` points."},
			{ReasonUnknownName, "The server does not know a field of the body, or a query parameter."},
		}
	case "invalid-argument":
		return []ProblemReason{{ReasonUnknownName, "The server does not know a setting that `clear` lists."}}
	case "forbidden":
		return []ProblemReason{
			{ReasonScopeMissing, "The request needs a scope that the token lacks, or has only for other topics."},
			{ReasonTopicNotCovered, "The token has the scope, but none of its topics and prefixes covers this topic."},
		}
	case "not-ready":
		return []ProblemReason{
			{ReasonPartitionsAdded, "Partitions were added to the topic during the request. You can retry at once."},
		}
	}
	return nil
}
