// Package subbatch leaves records out of a batch, as engines do with those whose idempotency keys are known.
package subbatch

import "github.com/oncelog/oncelog/store/batch"

// Without returns the records of b for which omit is false, in their order. At least one must be left. The result
// has no digest.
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
