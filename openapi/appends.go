package openapi

// AppendsRequest is a set of batches for different partitions, which are appended independently of each other.
type AppendsRequest struct {
	// The batches to append. Each must go to a different partition.
	Appends []AppendsItem `json:"appends" validate:"required" binding:"min=1,max=256"`
}

// AppendsItem is an idempotent producer's batch for one partition. It must have exactly one of records and
// batchBase64.
type AppendsItem struct {
	// The topic to append to, which must exist.
	Topic string `json:"topic" validate:"required" minLength:"1" example:"orders"`
	// The partition to append to.
	Partition int64 `json:"partition" validate:"required" example:"0"`
	// The producer ID, from POST /producers or PUT /producers/{producer}.
	PID int64 `json:"pid" validate:"required" example:"0"`
	// The producer's epoch.
	Epoch int64 `json:"epoch" validate:"required" example:"0"`
	// The producer's sequence number for the first record of the batch.
	BaseSeq int64 `json:"baseSeq" validate:"required" example:"0"`
	// If set, the batch is appended only if the partition's next offset equals this value.
	ExpectedOffset *int64 `json:"expectedOffset,omitzero"`
	// The records to append. They get consecutive offsets. An empty array counts as absent.
	Records []AppendRecord `json:"records,omitzero" binding:"max=65536"`
	// The records as a base64-encoded binary batch (application/vnd.oncelog.batch). An empty string counts as
	// absent.
	BatchBase64 string `json:"batchBase64,omitzero" swaggertype:"string" format:"byte"`
	// Up to 256 printable ASCII characters that a named producer stores atomically with the batch. An empty
	// string counts as absent. Requires the `bookmarks` capability.
	Bookmark string `json:"bookmark,omitzero" maxLength:"256"`
	// The number of partitions with which you have chosen this one. If the topic has another number, a new batch is
	// refused with offset-mismatch. 0 counts as absent. A gateway ignores this field.
	PartitionCount int64 `json:"partitionCount,omitzero"`
}

// AppendsResponse says where the batches of a request are stored.
type AppendsResponse struct {
	// One acknowledgement for each batch, in the order of the request.
	Appends []AppendResponse `json:"appends" validate:"required"`
}
