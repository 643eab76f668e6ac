package storetest

import (
	"bytes"
	"embed"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// CaseTarget is the system under test for a scripted [Case]: a topic with one partition, accessed directly or
// over HTTP. All producer IDs passed to it come from its Producer method. If the system is unreachable, the
// implementation must fail the test itself.
type CaseTarget interface {
	// Producer allocates a producer ID, as POST /producers does.
	Producer() CaseResult
	// Append appends one batch. An out-of-order batch must be rejected without waiting for earlier batches, as
	// with the HTTP header Prefer: wait=0.
	Append(CaseAppend) CaseResult
	// Restart stops the engine and starts it again on the same data. If kill is set, it simulates a power loss
	// instead of a clean shutdown.
	Restart(kill bool)
	// Roll closes the active segment: POST …/roll.
	Roll() CaseResult
	// Snapshot takes a snapshot of the partition: POST /snapshots.
	Snapshot() CaseResult
	// Trim removes the records below an offset: DELETE …/records?before=N.
	Trim(before int64) CaseResult
	// Expire expires a producer's state in the partition, as DELETE …/producers/{pid} does.
	Expire(pid int64) CaseResult
	// State returns a producer's state in the partition, as GET …/producers/{pid} does.
	State(pid int64) CaseResult
	// Partition describes the partition: GET …/partitions/0.
	Partition() CaseResult
}

// CaseAppend describes an idempotent append of Count records with the values Payload+"-0", Payload+"-1" and so
// on.
type CaseAppend struct {
	PID     int64
	Epoch   int64
	BaseSeq int64
	Count   int
	Payload string
}

// Values returns the values of the batch's records.
func (a CaseAppend) Values() []string {
	out := make([]string, a.Count)
	for i := range out {
		out[i] = fmt.Sprintf("%s-%d", a.Payload, i)
	}
	return out
}

// CaseResult is the response to a test step: an HTTP status and the decoded JSON body, which is nil if there is
// none. Numbers in Body may have any Go type that encoding/json marshals back to the original digits.
type CaseResult struct {
	Status int
	Body   map[string]any
}

// Case is a scripted test: a series of requests to a topic with one partition, and the expected responses.
type Case struct {
	Name  string     `json:"name"`
	Area  string     `json:"area"`
	Steps []CaseStep `json:"steps"`
}

// CaseStep is one request of a scripted test, with its expected response. Do is one of producer, append,
// restart, roll, snapshot, trim, expire, state and partition, and determines which other fields are used.
//
// Each entry of Expect must equal the field of that name in the response body, with two exceptions: "status" is
// compared with the HTTP status, and "recent" with the length of that array. If Expect has no status, the step
// must succeed, except that a trim may fail for going beyond the end of the log.
type CaseStep struct {
	Do      string                     `json:"do"`
	As      string                     `json:"as,omitempty"`   // alias for the producer ID that this step allocates
	PID     string                     `json:"pid,omitempty"`  // alias of a producer ID that an earlier step allocated
	Kind    string                     `json:"kind,omitempty"` // kind of restart: "clean" or "crash"
	Epoch   int64                      `json:"epoch,omitempty"`
	BaseSeq int64                      `json:"baseSeq,omitempty"`
	Count   int                        `json:"count,omitempty"`
	Payload string                     `json:"payload,omitempty"`
	Before  int64                      `json:"before,omitempty"`
	Expect  map[string]json.RawMessage `json:"expect,omitempty"`
}

//go:embed testdata/*.json
var caseFiles embed.FS

// CaseFiles returns the names of the embedded test case files that [LoadCases] accepts.
func CaseFiles() []string { return []string{"idempotence.json", "more.json"} }

// LoadCases parses the test cases in one of the embedded files that [CaseFiles] lists.
func LoadCases(tb testing.TB, file string) []Case {
	tb.Helper()
	data, err := caseFiles.ReadFile("testdata/" + file)
	if err != nil {
		tb.Fatal(err)
	}

	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	var cases []Case
	if err := d.Decode(&cases); err != nil {
		tb.Fatalf("%s: %v", file, err)
	}
	return cases
}

// Cases runs all scripted test cases sequentially, each as a subtest. The open function must create a topic
// with the given name and one partition. The targets that it returns may share an engine.
func Cases(t *testing.T, open func(t testing.TB, topic string) CaseTarget) {
	for _, file := range CaseFiles() {
		t.Run(strings.TrimSuffix(file, ".json"), func(t *testing.T) {
			for _, c := range LoadCases(t, file) {
				t.Run(c.Name, func(t *testing.T) {
					PlayCase(t, c, open(t, c.Name))
				})
			}
		})
	}
}

// PlayCase runs the steps of a scripted test case against target, and fails the test at the first unexpected
// response.
func PlayCase(tb testing.TB, c Case, target CaseTarget) {
	tb.Helper()
	p := caseRunner{target: target, pids: map[string]int64{}}
	for i, step := range c.Steps {
		result, err := p.runAndCheckStep(step)
		if err != nil {
			want, _ := json.Marshal(step)
			got, _ := json.Marshal(result.Body)
			tb.Fatalf("step %d: %v\nstep: %s\nanswer: %d %s", i, err, want, result.Status, got)
		}
	}
}

type caseRunner struct {
	target CaseTarget
	pids   map[string]int64
}

// runAndCheckStep returns the response to a step, also if it is not the expected one.
func (p *caseRunner) runAndCheckStep(s CaseStep) (CaseResult, error) {
	result, err := p.runStep(s)
	if err != nil {
		return result, err
	}
	return result, s.checkResult(result)
}

func (p *caseRunner) runStep(s CaseStep) (CaseResult, error) {
	pid, known := p.pids[s.PID]
	if s.PID != "" && !known {
		return CaseResult{}, fmt.Errorf("the case has no producer %q", s.PID)
	}

	switch s.Do {
	case "producer":
		r := p.target.Producer()
		id, err := jsonNumberToInt64(r.Body["pid"])
		p.pids[s.As] = id
		return r, err
	case "append":
		return p.target.Append(CaseAppend{
			PID:     pid,
			Epoch:   s.Epoch,
			BaseSeq: s.BaseSeq,
			Count:   s.Count,
			Payload: s.Payload,
		}), nil
	case "restart":
		if s.Kind != "clean" && s.Kind != "crash" {
			return CaseResult{}, fmt.Errorf("unknown restart %q", s.Kind)
		}
		p.target.Restart(s.Kind == "crash")
		return CaseResult{Status: 200}, nil
	case "roll":
		return p.target.Roll(), nil
	case "snapshot":
		return p.target.Snapshot(), nil
	case "trim":
		return p.target.Trim(s.Before), nil
	case "expire":
		return p.target.Expire(pid), nil
	case "state":
		return p.target.State(pid), nil
	case "partition":
		return p.target.Partition(), nil
	}
	return CaseResult{}, fmt.Errorf("unknown step %q", s.Do)
}

// checkResult returns an error if the response differs from what the step expects.
func (s CaseStep) checkResult(r CaseResult) error {
	expect := maps.Clone(s.Expect)
	if _, ok := expect["status"]; !ok {
		beyondEnd := s.Do == "trim" && r.Status == 416
		if (r.Status < 200 || r.Status > 299) && !beyondEnd {
			return fmt.Errorf("status %d", r.Status)
		}
	}

	for _, field := range slices.Sorted(maps.Keys(expect)) {
		got, ok := r.Body[field]
		switch {
		case field == "status":
			got, ok = r.Status, true
		case field == "recent":
			list, _ := got.([]any)
			got = len(list)
		}
		if want := expect[field]; !ok || !sameJSON(got, want) {
			return fmt.Errorf("%s is %v (there: %v), want %s", field, got, ok, want)
		}
	}
	return nil
}

// sameJSON reports whether v marshals to want, ignoring whitespace. Comparing bytes is enough because the test
// cases expect only scalar values.
func sameJSON(v any, want json.RawMessage) bool {
	got, err := json.Marshal(v)
	if err != nil {
		return false
	}

	var a, b bytes.Buffer
	if json.Compact(&a, got) != nil || json.Compact(&b, want) != nil {
		return false
	}
	return bytes.Equal(a.Bytes(), b.Bytes())
}

// jsonNumberToInt64 converts a decoded JSON number to int64, whichever Go type holds it.
func jsonNumberToInt64(v any) (int64, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return 0, fmt.Errorf("no integer: %w", err)
	}

	var n int64
	if err := json.Unmarshal(b, &n); err != nil || v == nil {
		return 0, fmt.Errorf("%s is no integer", b)
	}
	return n, nil
}
