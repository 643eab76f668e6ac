package openapi

// Delivery summarises consumer lag across all topics. It is refreshed every few seconds while a client is
// subscribed to GET /events.
type Delivery struct {
	// The number of consumers, including pushes (webhook deliveries).
	Consumers int `json:"consumers" validate:"required" example:"3"`
	// The number of consumers whose oldest unprocessed record has waited for two seconds or longer.
	Behind int `json:"behind" validate:"required" example:"1"`
	// False if the server could not check all consumers, so more of them may be lagging.
	Complete bool `json:"complete" validate:"required" example:"true"`
	// Up to eight lagging consumers. Those with a status-page alert come first, then active ones. Each group is
	// sorted by its oldest unprocessed record.
	Furthest []ConsumerDelivery `json:"furthest" validate:"required"`
	// The number of findings (alerts) about pushes and consumers that the server status omits because it lists
	// at most 50; absent if none are omitted.
	UnlistedFindings int `json:"unlistedFindings,omitzero" example:"12"`
}

// The values of [ConsumerDelivery.State].
const (
	DeliveryActive     = "active"
	DeliveryPaused     = "paused"
	DeliveryUnattended = "unattended"
)

// The values of [Finding.Cause], which explain why webhook delivery is blocked or lagging.
const (
	CauseTargetFails      = "target-fails"
	CauseTargetOverloaded = "target-overloaded"
	CauseKeysFail         = "keys-fail"
	CauseKeyBusy          = "key-busy"
	CauseWindowFull       = "window-full"
)

// ConsumerDelivery describes a lagging consumer.
type ConsumerDelivery struct {
	// The topic that the consumer reads.
	Topic string `json:"topic" validate:"required" example:"payments"`
	// The name of the consumer.
	Name string `json:"name" validate:"required" example:"shop"`
	// Whether the consumer is a push, whose records the server delivers to a URL.
	Push bool `json:"push" validate:"required" example:"true"`
	// Whether the consumer is running. `active`: a push or a worker is processing its records. `paused`: its
	// push is paused. `unattended`: no worker is polling for its records.
	State string `json:"state" validate:"required" enums:"active,paused,unattended" example:"active"`
	// The number of records that are not processed yet.
	Lag int64 `json:"lag" validate:"required" example:"4252"`
	// When the oldest unprocessed record arrived.
	OldestWaitingAt string `json:"oldestWaitingAt" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The growth of the lag in records per second, averaged over about the last minute. It is negative while
	// the consumer catches up, 0 if the lag only goes up and down, and absent until it has been measured.
	LagPerSecond *float64 `json:"lagPerSecond,omitzero" example:"-4.9"`
	// The estimated time until the consumer has caught up, in milliseconds. Present only while both the lag and
	// the age of the oldest unprocessed record are decreasing.
	DoneInMs int64 `json:"doneInMs,omitzero" example:"840000"`
	// True if the consumer is marked as running on a schedule rather than continuously; otherwise absent.
	Scheduled bool `json:"scheduled,omitzero"`
	// When one of the consumer's workers was last seen; absent if the server knows of no worker.
	WorkerSeenAt string `json:"workerSeenAt,omitzero" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
}

// UpdateConsumerRequest changes a consumer's settings.
type UpdateConsumerRequest struct {
	// Set to true if the consumer runs only periodically, such as a nightly job. Records may then wait for it
	// without raising a status-page alert.
	Scheduled bool `json:"scheduled" example:"true"`
}
