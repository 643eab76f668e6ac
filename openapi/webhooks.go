package openapi

// SourceRequest configures a topic's source, which lets the topic receive signed webhooks from one sender.
type SourceRequest struct {
	SourceSettings
	// The secret that the sender signs webhooks with, or two secrets during a rotation. The API never returns
	// them.
	Secrets []string `json:"secrets" validate:"required" binding:"min=1,max=2" example:"whsec_c2VjcmV0IG9mIGFuIGV4YW1wbGU="`
}

// SourceSettings holds the non-secret settings of a source (an inbound webhook endpoint).
type SourceSettings struct {
	// The webhook provider or signature scheme. It determines how the signature is verified and where the event
	// ID is found.
	Preset string `json:"preset" validate:"required" enums:"standard,stripe,github,shopify,slack,twilio,hmac,token" example:"stripe"`
	// Where to find the event ID that deduplicates webhooks: header:{name} or body:{JSON pointer}. With
	// each:{JSON pointer}, a body that is a JSON array is split into one record per element. The default
	// depends on the preset; the hmac and token presets have none.
	IdempotencyKeyFrom string `json:"idempotencyKeyFrom,omitzero"`
	// Where to find the record key, in the notation of idempotencyKeyFrom. With each:{JSON pointer}, the key is
	// taken from each event, and each event goes to the partition for its key. If this setting is omitted or an
	// event has no such value, the event ID is the record key.
	KeyFrom string `json:"keyFrom,omitzero"`
	// How to handle an event without a usable ID. `refuse`, the default, rejects the whole request. `store`
	// stores the event under an ID derived from a hash of the request and the event's index in it.
	MissingKey string `json:"missingKey,omitzero" enums:"refuse,store"`
	// Additional request headers to store with the record. Headers that carry credentials or signatures are not
	// allowed.
	KeepHeaders []string `json:"keepHeaders,omitzero"`
	// For the twilio preset, the URL that Twilio calls, without a query string.
	PublicURL string `json:"publicUrl,omitzero"`
	// The name of the request header that carries the signature (hmac preset) or the secret itself (token
	// preset).
	Header string `json:"header,omitzero"`
	// For the hmac preset, the string that precedes the signature in the header, such as sha256=.
	Prefix string `json:"prefix,omitzero"`
	// For the hmac preset, the encoding of the signature. Defaults to hex.
	Encoding string `json:"encoding,omitzero" enums:"hex,base64"`
	// For the hmac preset, the hash function. Defaults to sha256.
	Hash string `json:"hash,omitzero" enums:"sha256,sha1,sha512"`
	// For the hmac preset, a template of the string that the sender signs. It must contain {body} once, and may
	// contain {timestamp} once. By default, only the body is signed.
	Signed string `json:"signed,omitzero"`
	// For the hmac preset, where to find the value for {timestamp} in the `signed` template: header:{name}, or
	// part:{name} for a name=value pair in the signature header. The timestamp may be in Unix seconds, Unix
	// milliseconds or RFC 3339, and must be within five minutes of the server's clock.
	TimestampFrom string `json:"timestampFrom,omitzero"`
	// For the hmac preset, the hub.verify_token value that senders such as Meta use to verify the webhook URL.
	VerifyToken string `json:"verifyToken,omitzero"`
}

// Source describes a topic's inbound webhook endpoint, /hooks/{topic}, which accepts webhooks from one sender.
type Source struct {
	// The topic in which the webhooks are stored.
	Topic string `json:"topic" validate:"required" example:"payments"`
	SourceSettings
	// The number of configured signing secrets.
	SecretCount int `json:"secretCount" validate:"required" example:"1"`
	// The size of the largest body that is accepted, in bytes.
	MaxBytes int64 `json:"maxBytes" validate:"required" example:"1048576"`
	// The last 20 webhook requests that this server rejected, newest first.
	Refusals []HookRefusal `json:"refusals" validate:"required"`
	// How long event IDs are remembered to detect duplicate webhooks, in milliseconds. This can be longer than
	// the topic's idempotencyMs.
	EventIDsKeptMs int64 `json:"eventIdsKeptMs" validate:"required" example:"2678400000"`
	// The last ten periods in which no server was ready to receive webhooks, newest first; null on a Kafka
	// gateway. Ask the sender to redeliver the events from these periods.
	Outages *[]HookOutage `json:"outages" validate:"required" extensions:"x-nullable"`
}

// HookOutage is a period of downtime in which inbound webhooks may have been missed.
type HookOutage struct {
	// The start of the outage: when a server was last known to be ready. It can be up to a minute before the
	// actual start, but never after it.
	From string `json:"from" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The end of the outage: when a server was ready again.
	To string `json:"to" validate:"required" format:"date-time" example:"2026-01-02T03:05:06.789Z"`
}

// HookRefusal describes an inbound webhook that was rejected, and therefore not stored.
type HookRefusal struct {
	// When the webhook arrived.
	At string `json:"at" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The error code that was returned to the sender.
	Code string `json:"code" validate:"required" example:"bad-signature"`
	// A human-readable explanation of why the webhook was rejected.
	Detail string `json:"detail" validate:"required" example:"the signature fits none of the source's secrets"`
}

// PushRequest configures a push, in which the server delivers a consumer's records to a URL as webhooks.
type PushRequest struct {
	// The address to which each record is sent with POST. The API returns only its scheme, host and port.
	URL string `json:"url" validate:"required" example:"https://shop.example/events"`
	// The secret with which requests are signed, or two secrets during a rotation. The API never returns them.
	// Without a secret, requests are not signed.
	Secrets []string `json:"secrets,omitzero" binding:"max=2"`
	// The signature scheme for outgoing requests: Standard Webhooks (`standard`, the default), or the scheme of
	// the named provider.
	Preset string `json:"preset,omitzero" enums:"standard,stripe,github,shopify,slack"`
	// Up to 16 HTTP headers to add to each request, such as Authorization. The API never returns their values.
	Headers map[string]string `json:"headers,omitzero"`
	// The names of the record headers that are forwarded as HTTP headers. Those that the preset of a source
	// (inbound webhook) stores are always forwarded.
	ForwardHeaders []string `json:"forwardHeaders,omitzero"`
	// Where a new consumer starts: earliest, latest, -N for N records before the end, or a time. A time is
	// compared with when records arrived at the server, not with their own timestamps.
	From string `json:"from,omitzero" default:"earliest"`
	// Restricts which records are sent. It maps places (key, header:{name} or body:{JSON pointer}) to lists
	// of allowed values, and a record must match one value for every place. A value that ends in * matches
	// as a prefix.
	Filter map[string][]string `json:"filter,omitzero"`
	// How long the server waits for the target's response, in milliseconds.
	TimeoutMs *int64 `json:"timeoutMs,omitzero" validate:"omitnil,min=1000,max=300000" default:"15000"`
	// The maximum backoff between retries, in milliseconds.
	MaxDelayMs *int64 `json:"maxDelayMs,omitzero" validate:"omitnil,min=1000,max=3600000" default:"300000"`
	// A different topic that receives the records that the target keeps rejecting. Without it, such records are
	// retried forever.
	DeadLetterTopic string `json:"deadLetterTopic,omitzero"`
	// The number of failed attempts after which a record goes to deadLetterTopic. Only failures that the record
	// itself may have caused are counted.
	MaxAttempts *int `json:"maxAttempts,omitzero" validate:"omitnil,min=1,max=100" default:"10"`
	// With 1, the records of each partition are sent one at a time, in order. A higher value is the maximum
	// number of requests in flight across all partitions, and order is then kept only among records with the
	// same key.
	Concurrency *int `json:"concurrency,omitzero" validate:"omitnil,min=1,max=64" default:"1"`
	// The maximum number of requests per second, from 0.001 to 10,000, including retries and resends. Requests
	// are evenly spaced. If this is omitted or 0, there is no limit.
	Rate float64 `json:"rate,omitzero" validate:"min=0,max=10000"`
}

// PausePushRequest pauses or resumes a push (webhook delivery).
type PausePushRequest struct {
	// True pauses delivery, so that no new requests start. False resumes it immediately, skipping any pending
	// retry backoff.
	Paused bool `json:"paused" example:"true"`
}

// Push describes the settings and the progress of a push, in which the server delivers a consumer's records to
// a URL as webhooks.
type Push struct {
	// The topic whose records are delivered.
	Topic string `json:"topic" validate:"required" example:"payments"`
	// The name of the consumer that tracks the delivery progress.
	Consumer string `json:"consumer" validate:"required" example:"shop"`
	// The scheme, host and port of the URL to which records are delivered.
	Target string `json:"target" validate:"required" example:"https://shop.example"`
	// The signature scheme for outgoing requests.
	Preset string `json:"preset" validate:"required" enums:"standard,stripe,github,shopify,slack" example:"standard"`
	// The number of configured signing secrets.
	SecretCount int `json:"secretCount" validate:"required" example:"1"`
	// The names of the custom HTTP headers that are added to each request.
	HeaderNames []string `json:"headerNames" validate:"required"`
	// The names of the record headers that are forwarded as HTTP headers. Those that the preset of a source
	// (inbound webhook) stores are always forwarded.
	ForwardHeaders []string `json:"forwardHeaders" validate:"required"`
	// The filter that selects which records are delivered; null if all are.
	Filter *map[string][]string `json:"filter" validate:"required" extensions:"x-nullable"`
	// How long the server waits for the target's response, in milliseconds.
	TimeoutMs int64 `json:"timeoutMs" validate:"required" example:"15000"`
	// The maximum backoff between retries, in milliseconds.
	MaxDelayMs int64 `json:"maxDelayMs" validate:"required" example:"300000"`
	// The topic that receives the records that the target keeps rejecting; null if there is none.
	DeadLetterTopic *string `json:"deadLetterTopic" validate:"required" extensions:"x-nullable" example:"payments-failed"`
	// The number of failed attempts after which a record goes to deadLetterTopic. Only failures that the record
	// itself may have caused are counted.
	MaxAttempts int `json:"maxAttempts" validate:"required" example:"10"`
	// The configured maximum number of requests in flight. 1 means one request at a time in each partition.
	Concurrency int `json:"concurrency" validate:"required" example:"16"`
	// The current adaptive limit on requests in flight. It drops below the configured concurrency while the
	// target is overloaded.
	Limit int `json:"limit" validate:"required" example:"12"`
	// The maximum number of requests per second; 0 if there is no limit.
	Rate float64 `json:"rate" validate:"required" example:"20"`
	// Whether delivery is paused.
	Paused bool `json:"paused" validate:"required" example:"false"`
	// Why delivery is paused: `request` if it was paused through the API, or `restored` after a restore from a
	// backup. It is null if delivery is not paused.
	PausedBecause *string `json:"pausedBecause" validate:"required" extensions:"x-nullable" example:"request"`
	// The delivery progress in each partition.
	Partitions []PushPartition `json:"partitions" validate:"required"`
	// The last 20 delivery attempts that this server made, newest first.
	Attempts []PushAttempt `json:"attempts" validate:"required"`
}

// PushPartition is the progress of a push (webhook delivery) in one partition.
type PushPartition struct {
	// The partition number.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// The committed offset, which is that of the first record whose delivery is not finished.
	NextOffset int64 `json:"nextOffset" validate:"required" example:"7"`
	// The offsets beyond the committed offset that were finished out of order, as ascending, inclusive ranges;
	// absent if there are none.
	Done string `json:"done,omitzero" example:"9-40,42"`
	// The number of records whose delivery is not finished.
	Lag int64 `json:"lag" validate:"required" example:"2"`
	// The number of records in flight, for which this server is waiting for the target's response.
	UnderWay int `json:"underWay" validate:"required" example:"1"`
	// The number of records that this server has failed to deliver, and is still retrying.
	Failing int `json:"failing" validate:"required" example:"1"`
	// The number of failed delivery attempts for the failing record with the lowest offset.
	Failures int `json:"failures" validate:"required" example:"3"`
	// When the failing record with the lowest offset will be retried; null if no record is failing.
	RetryAt *string `json:"retryAt" validate:"required" extensions:"x-nullable" format:"date-time" example:"2026-01-02T03:04:09.678Z"`
	// The last attempt to deliver the failing record with the lowest offset; null if no record is failing. It
	// includes the record key, but not the response body.
	LastFailure *PushAttempt `json:"lastFailure" validate:"required" extensions:"x-nullable"`
}

// PushAttempt describes one HTTP request that tried to deliver a record to a push's target URL.
type PushAttempt struct {
	// When the delivery attempt started.
	At string `json:"at" validate:"required" format:"date-time" example:"2026-01-02T03:04:05.678Z"`
	// The record's unique identifier, which was sent in the webhook-id and idempotency-key headers.
	ID string `json:"id" validate:"required" example:"msg_5d41402abc4b2a76b9719d911017c592"`
	// The record's partition.
	Partition int `json:"partition" validate:"required" maximum:"1023" example:"0"`
	// The record's offset.
	Offset int64 `json:"offset" validate:"required" example:"7"`
	// The record key as a string, truncated to 200 bytes. Present only in a partition's lastFailure, and only
	// while the record is still stored.
	Key string `json:"key,omitzero" example:"cus_7"`
	// The HTTP status of the target's response; null if there was no response.
	Status *int `json:"status" validate:"required" extensions:"x-nullable" example:"503"`
	// Why there was no response, or why the record could not be stored as a dead letter; otherwise null.
	Error *string `json:"error" validate:"required" extensions:"x-nullable" example:"connection refused"`
	// For a failed attempt, the first 200 bytes of the response body, with the push's secrets redacted; null if
	// there is no such body.
	Answer *string `json:"answer" validate:"required" extensions:"x-nullable" example:"no such customer"`
	// How long the delivery attempt took, in milliseconds.
	DurationMs int64 `json:"durationMs" validate:"required" example:"12"`
}
