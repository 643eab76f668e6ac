package openapi

// Delivery says how far behind the consumers of all topics are. While somebody follows GET /events, it is renewed every
// few seconds.
type Delivery struct {
	// The number of consumers, including those with a push.
	Consumers int `json:"consumers" validate:"required" example:"3"`
	// How many of them have a record that has waited for two seconds or longer.
	Behind int `json:"behind" validate:"required" example:"1"`
	// false: the server could not look at all consumers, so more may be behind.
	Complete bool `json:"complete" validate:"required" example:"true"`
	// At most eight of those that are behind: first those with a finding, then the active ones, and each group by
	// its oldest waiting record.
	Furthest []ConsumerDelivery `json:"furthest" validate:"required"`
	// How many findings about pushes and consumers the status leaves out, because it lists only 50; absent if none.
	UnlistedFindings int `json:"unlistedFindings,omitzero" example:"12"`
}

// The states of a consumer that is behind.
const (
	DeliveryActive     = "active"
	DeliveryPaused     = "paused"
	DeliveryUnattended = "unattended"
)

// The values of [Finding.Cause].
const (
	CauseTargetFails      = "target-fails"
	CauseTargetOverloaded = "target-overloaded"
	CauseKeysFail         = "keys-fail"
	CauseKeyBusy          = "key-busy"
	CauseWindowFull       = "window-full"
)

// ConsumerDelivery describes a consumer that is behind.
type ConsumerDelivery struct {
	// The topic.
	Topic string `json:"topic" validate:"required" example:"payments"`
	// The consumer.
	Name string `json:"name" validate:"required" example:"shop"`
	// Whether it has a push.
	Push bool `json:"push" validate:"required" example:"true"`
	// active: its push or a worker is at work. paused: its push is paused. unattended: no worker asks for its records.
	State string `json:"state" validate:"required" enums:"active,paused,unattended" example:"active"`
	// The number of records that are not processed yet.
	Lag int64 `json:"lag" validate:"required" example:"4252"`
	// When the oldest of them arrived.
	OldestWaitingAt string `json:"oldestWaitingAt" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// By how many records the lag has grown in a second, over about the last minute. It is negative while the consumer
	// catches up, and absent until it has been measured.
	LagPerSecond *float64 `json:"lagPerSecond,omitzero" example:"-4.9"`
	// An estimate of the time until it has caught up, in milliseconds; absent unless both the lag and the wait of the
	// oldest record are falling.
	DoneInMs int64 `json:"doneInMs,omitzero" example:"840000"`
	// True if it is marked as scheduled; otherwise absent.
	Scheduled bool `json:"scheduled,omitzero"`
	// When one of its workers was last seen; absent if the server knows of none.
	WorkerSeenAt string `json:"workerSeenAt,omitzero" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
}

// UpdateConsumerRequest changes a consumer.
type UpdateConsumerRequest struct {
	// Whether its workers or its push run only now and then, so that records may wait for them without a finding.
	Scheduled bool `json:"scheduled" example:"true"`
}
