package openapi

import (
	"cmp"
	"slices"
)

// ProblemType describes one error code of the API: the fields that all error responses with this code share,
// and the text of its help page, /problems/{code}.
//
// Meaning and Do are written for people who call the API directly, for example with curl. Each line is a
// paragraph, or a list item if it starts with "- ". Text between backquotes is rendered as code.
type ProblemType struct {
	Code string
	// Status is the HTTP status of every response with this code.
	Status int
	Title  string
	// Retryable says that the same request may succeed later.
	Retryable bool
	Outcome   Outcome
	// RetryAfter is the value of the Retry-After header in seconds, or 0 if the header is not sent.
	RetryAfter int
	// Meaning explains to the user what caused the error.
	Meaning string
	// Do tells the user how to resolve the error.
	Do string
	// Example holds sample values for the fields that vary from one error response to the next, such as detail.
	// [ProblemType.Sample] fills in the remaining fields.
	Example Problem
}

// Path returns the URL path of the error code's help page. Error responses also use it as their "type" field
// (RFC 9457 section 3.1.1).
func (p *ProblemType) Path() string { return "/problems/" + p.Code }

// RetrySafe returns a paragraph for the help page that explains whether it is safe to retry a request that
// failed with this code.
func (p *ProblemType) RetrySafe() string {
	switch {
	case !p.Retryable:
		return "A retry is safe, but will not help. Nothing was changed, and the same request will fail again until " +
			"you fix the cause."
	case p.Outcome == Unknown:
		return "A retry is safe for an append with `pid`, `epoch` and `baseSeq`: " +
			"if you send exactly the same batch again, it is stored only once. " +
			"An append without them may be stored twice."
	}
	return "A retry is safe, because nothing was changed. Send the same request again after a pause."
}

// Sample returns a complete example of a problem with this code.
func (p *ProblemType) Sample() Problem {
	s := p.Example
	s.Type, s.Title, s.Status, s.Code = p.Path(), p.Title, p.Status, p.Code
	s.Retryable, s.Outcome = p.Retryable, p.Outcome
	s.RequestID = "0b5c1f2e9d7a4c33"
	return s
}

// ProblemGroup is a group of related problem types.
type ProblemGroup struct {
	Name  string // the group's heading on the help pages
	Types []ProblemType
}

// ProblemGroups returns all problem types, grouped by subject.
func ProblemGroups() []ProblemGroup {
	return []ProblemGroup{
		{"Producers and sequences", slices.Concat(sequenceProblems(), producerProblems())},
		{"Keys, conditions and consumers", slices.Concat(keyAndConditionProblems(), consumerProblems())},
		{"Topics, partitions and offsets", slices.Concat(topicProblems(), offsetProblems())},
		{"Webhooks", webhookProblems()},
		{"The request", slices.Concat(requestProblems(), routingAndHeaderProblems())},
		{"Access", accessProblems()},
		{"The server", serviceProblems()},
	}
}

// ProblemTypes returns all problem types, sorted by code.
func ProblemTypes() []ProblemType {
	var all []ProblemType
	for _, g := range ProblemGroups() {
		all = append(all, g.Types...)
	}
	slices.SortFunc(all, func(a, b ProblemType) int { return cmp.Compare(a.Code, b.Code) })
	return all
}

// LookupProblemType returns the description of an error code. It is slow, because it builds the whole list on
// every call.
func LookupProblemType(code string) (ProblemType, bool) {
	for _, p := range ProblemTypes() {
		if p.Code == code {
			return p, true
		}
	}
	return ProblemType{}, false
}

// Request paths for the "instance" field of example error responses.
const (
	exampleAppendPath = "/topics/orders/partitions/0/batches"
	exampleReadPath   = "/topics/orders/partitions/0/records"
	exampleTopicPath  = "/topics/orders"
)

// exampleProblem returns an example error response that has only a request path and a detail message.
func exampleProblem(instance, detail string) Problem {
	return Problem{Instance: instance, Detail: detail}
}
