package openapi

// SourceRequest sets the sender of a topic's webhooks.
type SourceRequest struct {
	SourceSettings
	// The secret that the sender signs with, or two while you change it. They are never shown again.
	Secrets []string `json:"secrets" validate:"required" binding:"min=1,max=2" example:"whsec_c2VjcmV0IG9mIGFuIGV4YW1wbGU="`
}

// SourceSettings are the settings of a source that are not secret.
type SourceSettings struct {
	// The sender, which decides how the signature and the event id are found.
	Preset string `json:"preset" validate:"required" enums:"standard,stripe,github,shopify,slack,twilio,hmac,token" example:"stripe"`
	// Where the event id is: header:{name} or body:{JSON pointer}. With each:{JSON pointer}, a body that is an array
	// becomes a record for each element. Default: that of the preset; hmac and token have none.
	IdempotencyKeyFrom string `json:"idempotencyKeyFrom,omitzero"`
	// Where the record key is, in the same notation. With each:, it is found in each event, and each event goes to the
	// partition of its key. An event that lacks the place has its event id as its record key, which is also the default.
	KeyFrom string `json:"keyFrom,omitzero"`
	// What becomes of an event without a usable id: refuse refuses its whole request, and store stores the event under an
	// id made of the request's digest and the event's position. Default: refuse.
	MissingKey string `json:"missingKey,omitzero" enums:"refuse,store"`
	// More request headers to store with the record. Credentials and signatures are refused.
	KeepHeaders []string `json:"keepHeaders,omitzero"`
	// For twilio: the URL that Twilio calls, without a query.
	PublicURL string `json:"publicUrl,omitzero"`
	// For hmac: the header with the signature. For token: the header with the secret itself.
	Header string `json:"header,omitzero"`
	// For hmac: the text before the signature, such as sha256=.
	Prefix string `json:"prefix,omitzero"`
	// For hmac: how the signature is written. Default: hex.
	Encoding string `json:"encoding,omitzero" enums:"hex,base64"`
	// For hmac: the hash function. Default: sha256.
	Hash string `json:"hash,omitzero" enums:"sha256,sha1,sha512"`
	// For hmac: the text that is signed, with {body} once and {timestamp} at most once. Default: the body alone.
	Signed string `json:"signed,omitzero"`
	// For hmac, if signed has {timestamp}: where the time is. header:{name}, or part:{name} for name=… in the header with
	// the signature. It is in seconds, in milliseconds or as in RFC 3339, and may be five minutes off.
	TimestampFrom string `json:"timestampFrom,omitzero"`
	// For hmac: the hub.verify_token with which the sender tests the URL, as Meta does.
	VerifyToken string `json:"verifyToken,omitzero"`
}

// Source is the sender of a topic's webhooks, which it posts to /hooks/{topic}.
type Source struct {
	// The topic.
	Topic string `json:"topic" validate:"required" example:"payments"`
	SourceSettings
	// The number of secrets.
	SecretCount int `json:"secretCount" validate:"required" example:"1"`
	// The size of the largest body that is accepted, in bytes.
	MaxBytes int64 `json:"maxBytes" validate:"required" example:"1048576"`
	// The last 20 requests that this server has refused, newest first.
	Refusals []HookRefusal `json:"refusals" validate:"required"`
	// For how long a repeat of an event is recognised, in milliseconds. It can be longer than the topic's idempotencyMs.
	EventIDsKeptMs int64 `json:"eventIdsKeptMs" validate:"required" example:"2678400000"`
	// The last ten periods in which no server was ready, newest first; null on a gateway. Have the sender redeliver them.
	Outages *[]HookOutage `json:"outages" validate:"required" extensions:"x-nullable"`
}

// HookOutage is a period in which webhooks may have been turned away.
type HookOutage struct {
	// When a server was last known to be ready. It can be a minute early, but is never late.
	From string `json:"from" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// When a server was ready again.
	To string `json:"to" validate:"required" format:"date-time" example:"2026-01-02T03:05:06.789Z"`
}

// HookRefusal is a webhook that was not stored.
type HookRefusal struct {
	// When it arrived.
	At string `json:"at" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The code of the problem that the sender got.
	Code string `json:"code" validate:"required" example:"bad-signature"`
	// The reason.
	Detail string `json:"detail" validate:"required" example:"the signature fits none of the source's secrets"`
}

// PushRequest makes the server send a consumer's records to a URL.
type PushRequest struct {
	// Where to post each record. Only its scheme, host and port are shown again.
	URL string `json:"url" validate:"required" example:"https://shop.example/events"`
	// The secret to sign with, or two while you change it. They are never shown again. Without them,
	// requests are not signed.
	Secrets []string `json:"secrets,omitzero" binding:"max=2"`
	// Whose way of signing to use. Default: standard.
	Preset string `json:"preset,omitzero" enums:"standard,stripe,github,shopify,slack"`
	// Up to 16 headers for each request, such as Authorization. Their values are never shown again.
	Headers map[string]string `json:"headers,omitzero"`
	// The headers of the record to send along, besides those that sources keep by themselves.
	ForwardHeaders []string `json:"forwardHeaders,omitzero"`
	// Where a new consumer starts: earliest, latest, -N for N records before the end, or a time. A time goes by
	// arrival, not by the timestamps of records.
	From string `json:"from,omitzero" default:"earliest"`
	// Send only records that have one of the texts in each place. A place is key, header:{name} or
	// body:{JSON pointer}. A * at the end of a text matches any rest.
	Filter map[string][]string `json:"filter,omitzero"`
	// How long to wait for an answer, in milliseconds.
	TimeoutMs *int64 `json:"timeoutMs,omitzero" validate:"omitnil,min=1000,max=300000" default:"15000"`
	// The longest wait before a retry, in milliseconds.
	MaxDelayMs *int64 `json:"maxDelayMs,omitzero" validate:"omitnil,min=1000,max=3600000" default:"300000"`
	// Another topic, for records that the target keeps refusing. Without it, such a record is retried for ever.
	DeadLetterTopic string `json:"deadLetterTopic,omitzero"`
	// After how many failures that may be its fault a record goes to deadLetterTopic.
	MaxAttempts *int `json:"maxAttempts,omitzero" validate:"omitnil,min=1,max=100" default:"10"`
	// 1 sends the records of each partition one after the other. A higher value is the number of requests that may be under
	// way at once, in all partitions together. Then only records with the same record key keep their order.
	Concurrency *int `json:"concurrency,omitzero" validate:"omitnil,min=1,max=64" default:"1"`
	// The most requests that start in a second, from 0.001 to 10,000. They are evenly spaced, and include retries and
	// resends. Absent or 0: there is no limit.
	Rate float64 `json:"rate,omitzero" validate:"min=0,max=10000"`
}

// PausePushRequest pauses or resumes a push.
type PausePushRequest struct {
	// true: start no more requests. false: go on at once, even where a retry is waiting.
	Paused bool `json:"paused" example:"true"`
}

// Push sends a consumer's records to a URL.
type Push struct {
	// The topic.
	Topic string `json:"topic" validate:"required" example:"payments"`
	// The consumer.
	Consumer string `json:"consumer" validate:"required" example:"shop"`
	// The scheme, host and port of the URL.
	Target string `json:"target" validate:"required" example:"https://shop.example"`
	// Whose way of signing it uses.
	Preset string `json:"preset" validate:"required" enums:"standard,stripe,github,shopify,slack" example:"standard"`
	// The number of secrets.
	SecretCount int `json:"secretCount" validate:"required" example:"1"`
	// The names of the headers that each request gets.
	HeaderNames []string `json:"headerNames" validate:"required"`
	// The headers of the record that are sent along, besides those that sources keep by themselves.
	ForwardHeaders []string `json:"forwardHeaders" validate:"required"`
	// The filter; null if there is none.
	Filter *map[string][]string `json:"filter" validate:"required" extensions:"x-nullable"`
	// How long it waits for an answer, in milliseconds.
	TimeoutMs int64 `json:"timeoutMs" validate:"required" example:"15000"`
	// The longest wait before a retry, in milliseconds.
	MaxDelayMs int64 `json:"maxDelayMs" validate:"required" example:"300000"`
	// The topic for records that the target keeps refusing; null if there is none.
	DeadLetterTopic *string `json:"deadLetterTopic" validate:"required" extensions:"x-nullable" example:"payments-failed"`
	// After how many failures that may be its fault a record goes to deadLetterTopic.
	MaxAttempts int `json:"maxAttempts" validate:"required" example:"10"`
	// How many requests may be under way at once; 1 means one after the other in each partition.
	Concurrency int `json:"concurrency" validate:"required" example:"16"`
	// How many of those places it uses now. It takes fewer while the target is overloaded.
	Limit int `json:"limit" validate:"required" example:"12"`
	// The most requests that start in a second; 0 if there is no limit.
	Rate float64 `json:"rate" validate:"required" example:"20"`
	// Whether it is paused.
	Paused bool `json:"paused" validate:"required" example:"false"`
	// Why it is paused: request, or restored after oncelog restore; null if it is not.
	PausedBecause *string `json:"pausedBecause" validate:"required" extensions:"x-nullable" example:"request"`
	// Its progress in each partition.
	Partitions []PushPartition `json:"partitions" validate:"required"`
	// The last 20 attempts of this server, newest first.
	Attempts []PushAttempt `json:"attempts" validate:"required"`
}

// PushPartition is the progress of a push in a partition.
type PushPartition struct {
	// The partition.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// The committed position: the offset of the first record that is not done yet.
	NextOffset int64 `json:"nextOffset" validate:"required" example:"7"`
	// The later offsets that are done already, as ascending ranges. Absent if there are none.
	Done string `json:"done,omitzero" example:"9-40,42"`
	// The number of records that are not done yet.
	Lag int64 `json:"lag" validate:"required" example:"2"`
	// The number of records for which this server is waiting for an answer.
	UnderWay int `json:"underWay" validate:"required" example:"1"`
	// The number of records that this server has failed to deliver, and is still retrying.
	Failing int `json:"failing" validate:"required" example:"1"`
	// How often it has failed to deliver the failing record with the lowest offset.
	Failures int `json:"failures" validate:"required" example:"3"`
	// When it tries that record again; null without failures.
	RetryAt *string `json:"retryAt" validate:"required" extensions:"x-nullable" format:"date-time" example:"2026-01-02T03:04:09.678Z"`
	// The last attempt at that record, with its record key and without the text of the answer; null without failures.
	LastFailure *PushAttempt `json:"lastFailure" validate:"required" extensions:"x-nullable"`
}

// PushAttempt is one request of a push.
type PushAttempt struct {
	// When it began.
	At string `json:"at" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The record's id, which was sent as webhook-id and as Idempotency-Key.
	ID string `json:"id" validate:"required" example:"msg_5d41402abc4b2a76b9719d911017c592"`
	// The record's partition.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// The record's offset.
	Offset int64 `json:"offset" validate:"required" example:"7"`
	// The record key as text, cut off after 200 bytes. Only a lastFailure has it, and only while the record is stored.
	Key string `json:"key,omitzero" example:"cus_7"`
	// The status of the target's answer; null if there was none.
	Status *int `json:"status" validate:"required" extensions:"x-nullable" example:"503"`
	// Why there was no answer, or why the record could not be stored as a dead letter; otherwise null.
	Error *string `json:"error" validate:"required" extensions:"x-nullable" example:"connection refused"`
	// The first 200 bytes of the answer to a failed attempt, without the push's secrets; null if there is none.
	Answer *string `json:"answer" validate:"required" extensions:"x-nullable" example:"no such customer"`
	// How long it took, in milliseconds.
	DurationMs int64 `json:"durationMs" validate:"required" example:"12"`
}
