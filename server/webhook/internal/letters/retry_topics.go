package letters

import "slices"

// maxRetryTopics limits [States.RetryTopics], which shares a size-limited setting with the ranges.
const maxRetryTopics = 4

// ResolveRetried marks dead letters as resent, and notes the topic to which their records were copied.
func (v ConsumerView) ResolveRetried(copied []*DeadLetter, topic string) *States {
	topics := slices.Clone(v.states.RetryTopics)
	if len(topics) == 0 && v.states.mayHaveResent() {
		topics = []string{""}
	}
	if !slices.Contains(topics, topic) {
		topics = append(topics, topic)
	}

	states := v.ResolveAll(copied, Resent)
	states.RetryTopics = topics[max(0, len(topics)-maxRetryTopics):]
	return states
}

// RetryTopics returns [States.RetryTopics].
func (v ConsumerView) RetryTopics() []string { return v.states.RetryTopics }

func (s *States) mayHaveResent() bool {
	for _, ranges := range s.Resolved {
		if slices.ContainsFunc(ranges, func(r offsetRangeState) bool { return r.state != Dismissed }) {
			return true
		}
	}
	return false
}
