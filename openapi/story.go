package openapi

// The values of [StoryConsumer.Outcome], which says in a record's delivery trace how a consumer finished with
// the record.
const (
	StoryOutcomeDelivered = "delivered"
	StoryOutcomeHandled   = "handled"
	StoryOutcomeSkipped   = "skipped"
	StoryOutcomeFiltered  = "filtered"
	StoryOutcomeUnknown   = "unknown"
)
