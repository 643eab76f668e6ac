package openapi

// UpdatePushRequest partially updates a push (webhook delivery). Omitted fields keep their values. A null field
// clears its setting, unless the body has a `clear` field, in which case nulls are ignored.
type UpdatePushRequest struct {
	// The address to which each record is sent with POST. If the scheme, host or port changes, you must supply
	// again or clear each stored header. A token that is limited to topic prefixes must then also supply or
	// clear the secrets.
	URL *string `json:"url,omitzero"`
	// The secret with which requests are signed, or two secrets during a rotation.
	Secrets []string `json:"secrets,omitzero" binding:"max=2"`
	// The signature scheme for outgoing requests.
	Preset *string `json:"preset,omitzero" enums:"standard,stripe,github,shopify,slack"`
	// Changes to the HTTP headers that are added to each request. A string sets a header, and null removes it.
	// Any header that is not listed is kept.
	Headers map[string]*string `json:"headers,omitzero"`
	// The names of the record headers that are forwarded as HTTP headers. The list replaces the stored one.
	ForwardHeaders []string `json:"forwardHeaders,omitzero"`
	// Changes to the record filter, by place (key, header:{name} or body:{JSON pointer}). A list sets a
	// place's allowed values, and null removes the place. Other places are kept. Header names are
	// case-insensitive.
	Filter map[string]*[]string `json:"filter,omitzero"`
	// How long the server waits for the target's response, in milliseconds.
	TimeoutMs *int64 `json:"timeoutMs,omitzero" validate:"omitnil,min=1000,max=300000"`
	// The maximum backoff between retries, in milliseconds.
	MaxDelayMs *int64 `json:"maxDelayMs,omitzero" validate:"omitnil,min=1000,max=3600000"`
	// A different topic that receives the records that the target keeps rejecting.
	DeadLetterTopic *string `json:"deadLetterTopic,omitzero"`
	// The number of failed attempts after which a record goes to deadLetterTopic. Only failures that the record
	// itself may have caused are counted.
	MaxAttempts *int `json:"maxAttempts,omitzero" validate:"omitnil,min=1,max=100"`
	// The maximum number of requests in flight. 1 means one request at a time in each partition.
	Concurrency *int `json:"concurrency,omitzero" validate:"omitnil,min=1,max=64" example:"16"`
	// The maximum number of requests per second, from 0.001 to 10,000, or 0 for no limit.
	Rate *float64 `json:"rate,omitzero" validate:"omitnil,min=0,max=10000"`
	// True pauses delivery, so that no new requests start. False resumes it immediately, skipping any pending
	// retry backoff. This setting cannot be cleared.
	Paused *bool `json:"paused,omitzero"`
}

// UpdateSourceRequest partially updates a source (an inbound webhook endpoint). Omitted fields keep their
// values. A null field clears its setting, unless the body has a `clear` field, in which case nulls are
// ignored.
type UpdateSourceRequest struct {
	// The webhook provider or signature scheme. It determines how the signature is verified and where the event
	// ID is found.
	Preset *string `json:"preset,omitzero" enums:"standard,stripe,github,shopify,slack,twilio,hmac,token"`
	// The secret that the sender signs webhooks with, or two secrets during a rotation. This setting cannot be
	// cleared.
	Secrets []string `json:"secrets,omitzero" binding:"min=1,max=2"`
	// Where to find the event ID that deduplicates webhooks, such as header:{name} or body:{JSON pointer}.
	IdempotencyKeyFrom *string `json:"idempotencyKeyFrom,omitzero"`
	// Where to find the record key in a webhook, such as header:{name} or body:{JSON pointer}.
	KeyFrom *string `json:"keyFrom,omitzero" example:"body:/customer"`
	// How to handle an event without a usable ID. `refuse` rejects the whole request, and `store` stores the
	// event under a derived ID.
	MissingKey *string `json:"missingKey,omitzero" enums:"refuse,store"`
	// Additional request headers to store with the record. The list replaces the stored one.
	KeepHeaders []string `json:"keepHeaders,omitzero"`
	// For the twilio preset, the URL that Twilio calls, without a query string.
	PublicURL *string `json:"publicUrl,omitzero"`
	// The name of the request header that carries the signature (hmac preset) or the secret itself (token
	// preset).
	Header *string `json:"header,omitzero"`
	// For the hmac preset, the string that precedes the signature in the header, such as sha256=.
	Prefix *string `json:"prefix,omitzero"`
	// For the hmac preset, the encoding of the signature.
	Encoding *string `json:"encoding,omitzero" enums:"hex,base64"`
	// For the hmac preset, the hash function.
	Hash *string `json:"hash,omitzero" enums:"sha256,sha1,sha512"`
	// For the hmac preset, a template of the string that the sender signs, with the placeholders {body} and
	// optionally {timestamp}.
	Signed *string `json:"signed,omitzero"`
	// For the hmac preset, where to find the value for {timestamp} in the `signed` template: header:{name}, or
	// part:{name} for a name=value pair in the signature header.
	TimestampFrom *string `json:"timestampFrom,omitzero"`
	// For the hmac preset, the hub.verify_token value that the sender uses to verify the webhook URL.
	VerifyToken *string `json:"verifyToken,omitzero"`
}
