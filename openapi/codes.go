package openapi

import (
	"cmp"
	"slices"
)

// ProblemType describes one problem code: the members that all problems with this code share,
// and the text of the page /problems/{code}.
//
// Meaning and Do are for people who use curl. Each line is a paragraph, or a list
// item if it starts with "- ". Text between backquotes is code.
type ProblemType struct {
	Code string
	// Status is the HTTP status of every answer with this code.
	Status int
	Title  string
	// Retryable says that the same request may succeed later.
	Retryable bool
	Outcome   Outcome
	// RetryAfter is the value of the Retry-After header in seconds; 0: no header.
	RetryAfter int
	// Meaning says what happened.
	Meaning string
	// Do says what the user should do.
	Do string
	// Example holds the members that differ between problems with this code, such as detail.
	// [ProblemType.Sample] adds the others.
	Example Problem
}

// Path returns the path of the page about the code. It is also the type of its problems
// (RFC 9457 section 3.1.1).
func (p *ProblemType) Path() string { return "/problems/" + p.Code }

// RetrySafe says whether a retry can do harm.
func (p *ProblemType) RetrySafe() string {
	switch {
	case !p.Retryable:
		return "Safe but useless: nothing was changed, and the same request will fail again until you fix the cause."
	case p.Outcome == Unknown:
		return "Safe for an append with `pid`, `epoch` and `baseSeq`: if you send exactly the same batch again, it is stored only once. " +
			"An append without them may be stored twice."
	}
	return "Safe: nothing was changed. Send the same request again after a pause."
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
	Name  string // a heading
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

// LookupProblemType returns the type of a code. It is slow: it builds the whole list each time.
func LookupProblemType(code string) (ProblemType, bool) {
	for _, p := range ProblemTypes() {
		if p.Code == code {
			return p, true
		}
	}
	return ProblemType{}, false
}

// Paths of requests in examples.
const (
	exampleAppendPath = "/topics/orders/partitions/0/batches"
	exampleReadPath   = "/topics/orders/partitions/0/records"
	exampleTopicPath  = "/topics/orders"
)

// exampleProblem returns an example of a problem without additional members.
func exampleProblem(instance, detail string) Problem {
	return Problem{Instance: instance, Detail: detail}
}
