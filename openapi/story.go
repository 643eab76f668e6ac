package openapi

// The outcomes of a record that a consumer has passed; see [StoryConsumer].
const (
	StoryOutcomeDelivered = "delivered"
	StoryOutcomeHandled   = "handled"
	StoryOutcomeSkipped   = "skipped"
	StoryOutcomeFiltered  = "filtered"
	StoryOutcomeUnknown   = "unknown"
)
