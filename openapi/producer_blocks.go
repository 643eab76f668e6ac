package openapi

// ProducerBlockList describes how producer IDs are issued, with a page of the reserved blocks.
type ProducerBlockList struct {
	// Who issues the IDs: `oncelog`, or `kafka` if the server is a gateway. A gateway lists no blocks.
	Issuer string `json:"issuer" validate:"required" example:"oncelog"`
	// How the IDs are issued, and why they jump. The text is for people, and may change.
	Explanation string `json:"explanation" validate:"required" example:"The server reserves ids on disk, in blocks."`
	// How many IDs the server reserves at a time. Absent on a gateway.
	BlockSize int64 `json:"blockSize,omitzero" example:"1000"`
	// The ID that your next POST /producers would get. Absent if the server will first skip a random number of IDs,
	// and on a gateway. If you may see only your own blocks, it is also absent while none of them has an ID left.
	NextPID *int64 `json:"nextPid,omitzero" example:"3"`
	// The highest ID in any block. Absent if there is no block, or if you may see only your own.
	LastReservedPID *int64 `json:"lastReservedPid,omitzero" example:"999"`
	// The blocks on this page, highest IDs first.
	Items []ProducerBlock `json:"items" validate:"required"`
	// The pageToken of the next page; null on the last page.
	NextPageToken *string `json:"nextPageToken" validate:"required" extensions:"x-nullable"`
}

// ProducerBlock is a range of producer IDs that the server has reserved or skipped.
type ProducerBlock struct {
	// The first ID of the block.
	FirstPID int64 `json:"firstPid" validate:"required" example:"0"`
	// The last ID of the block.
	LastPID int64 `json:"lastPid" validate:"required" example:"999"`
	// The next ID that the block will issue. Absent if it issues no more, as after a restart.
	NextPID *int64 `json:"nextPid,omitzero" example:"3"`
	// What the IDs are for: `unnamed` producers or `named` producers. They can also be `skipped`, or `damaged` if the
	// stored reservation is unreadable. Later releases may add other values.
	Kind string `json:"kind" validate:"required" example:"unnamed"`
	// The name of the tokens for which the block is reserved. Only those tokens, and tokens with the admin scope for
	// all topics, see it.
	Owner string `json:"owner,omitzero" example:"shop"`
}
