// Package subbatch removes records from a batch. Storage engines use it to drop duplicates, that is, records
// whose idempotency keys have already been used.
package subbatch

import "github.com/oncelog/oncelog/store/batch"

// Without returns a batch with the records of b for which omit is false, in their original order. At least one
// record must remain. The result's Digest is not set.
func Without(b batch.Batch, omit []bool) (batch.Batch, error) {
	var (
		reader  batch.Reader
		builder batch.Builder
		record  batch.Record
	)
	if err := reader.ResetVerified(b.Bytes); err != nil {
		return b, err
	}

	for _, omitted := range omit {
		if _, err := reader.Next(&record); err != nil {
			return b, err
		}
		if !omitted {
			builder.Add(&record)
		}
	}
	return builder.Encode(), nil
}
