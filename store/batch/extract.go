package batch

// Extract moves past the next n records, and returns them as a newly encoded batch. Like [Reader.Skip], it does not
// decode or validate them, so the checksum of their batch must have been verified. Errors wrap [ErrMalformed].
func (r *Reader) Extract(n int) ([]byte, error) {
	remaining := int(r.count - r.nextIndex)
	if n < 1 || n > remaining {
		return nil, newMalformedError("%d records are wanted, but %d are left", n, remaining)
	}

	b := Builder{count: int32(n)}
	for left := n; left > 0; {
		count, err := r.d.skipFormats(left)
		if err != nil {
			return nil, err
		}

		b.forms = b.appendRunLengthEntry(b.forms)
		b.runLength, b.runForm = uint64(count), r.d.form
		left -= count
	}

	end := len(r.d.records)
	if n < remaining {
		end = endOfRecords(r.d.records, n)
	}
	if end > len(r.d.records) {
		return nil, newMalformedError("it ends early")
	}

	b.records, r.d.records = r.d.records[:end], r.d.records[end:]
	r.nextIndex += int32(n)
	return b.Encode().Bytes, nil
}
