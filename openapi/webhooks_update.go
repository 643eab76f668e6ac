package openapi

// UpdatePushRequest changes some settings of a push. An absent member keeps its setting. null clears it, unless
// the body has the member clear.
type UpdatePushRequest struct {
	// Where to post each record. With another scheme, host or port, each stored header must be given again or cleared.
	// A token with topic prefixes must then also give or clear the secrets.
	URL *string `json:"url,omitzero"`
	// The secret to sign with, or two while you change it.
	Secrets []string `json:"secrets,omitzero" binding:"max=2"`
	// Whose way of signing to use.
	Preset *string `json:"preset,omitzero" enums:"standard,stripe,github,shopify,slack"`
	// The headers to set, and with null those to remove. Other headers stay.
	Headers map[string]*string `json:"headers,omitzero"`
	// The headers of the record to send along. The list replaces the stored one.
	ForwardHeaders []string `json:"forwardHeaders,omitzero"`
	// The places of the filter to set, and with null those to remove. Other places stay. Header names match in any letter case.
	Filter map[string]*[]string `json:"filter,omitzero"`
	// How long to wait for an answer, in milliseconds.
	TimeoutMs *int64 `json:"timeoutMs,omitzero" validate:"omitnil,min=1000,max=300000"`
	// The longest wait before a retry, in milliseconds.
	MaxDelayMs *int64 `json:"maxDelayMs,omitzero" validate:"omitnil,min=1000,max=3600000"`
	// Another topic, for records that the target keeps refusing.
	DeadLetterTopic *string `json:"deadLetterTopic,omitzero"`
	// After how many failures that may be its fault a record goes to deadLetterTopic.
	MaxAttempts *int `json:"maxAttempts,omitzero" validate:"omitnil,min=1,max=100"`
	// How many requests may be under way at once; 1 means one after the other in each partition.
	Concurrency *int `json:"concurrency,omitzero" validate:"omitnil,min=1,max=64" example:"16"`
	// The most requests that start in a second, from 0.001 to 10,000; 0 for no limit.
	Rate *float64 `json:"rate,omitzero" validate:"omitnil,min=0,max=10000"`
	// true: start no more requests. false: go on at once, even where a retry is waiting. It cannot be cleared.
	Paused *bool `json:"paused,omitzero"`
}

// UpdateSourceRequest changes some settings of a source. An absent member keeps its setting. null clears it, unless
// the body has the member clear.
type UpdateSourceRequest struct {
	// The sender, which decides how the signature and the event id are found.
	Preset *string `json:"preset,omitzero" enums:"standard,stripe,github,shopify,slack,twilio,hmac,token"`
	// The secret that the sender signs with, or two while you change it. It cannot be cleared.
	Secrets []string `json:"secrets,omitzero" binding:"min=1,max=2"`
	// Where the event id is.
	IdempotencyKeyFrom *string `json:"idempotencyKeyFrom,omitzero"`
	// Where the record key is.
	KeyFrom *string `json:"keyFrom,omitzero" example:"body:/customer"`
	// What becomes of an event without a usable id.
	MissingKey *string `json:"missingKey,omitzero" enums:"refuse,store"`
	// More request headers to store with the record. The list replaces the stored one.
	KeepHeaders []string `json:"keepHeaders,omitzero"`
	// For twilio: the URL that Twilio calls, without a query.
	PublicURL *string `json:"publicUrl,omitzero"`
	// For hmac: the header with the signature. For token: the header with the secret itself.
	Header *string `json:"header,omitzero"`
	// For hmac: the text before the signature.
	Prefix *string `json:"prefix,omitzero"`
	// For hmac: how the signature is written.
	Encoding *string `json:"encoding,omitzero" enums:"hex,base64"`
	// For hmac: the hash function.
	Hash *string `json:"hash,omitzero" enums:"sha256,sha1,sha512"`
	// For hmac: the text that is signed.
	Signed *string `json:"signed,omitzero"`
	// For hmac, if signed has {timestamp}: where the time is.
	TimestampFrom *string `json:"timestampFrom,omitzero"`
	// For hmac: the hub.verify_token with which the sender tests the URL.
	VerifyToken *string `json:"verifyToken,omitzero"`
}
