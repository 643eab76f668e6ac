package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"sync"
	"unicode/utf8"

	"github.com/oncelog/oncelog/producer"
)

// printer writes records, whole pages at a time.
type printer struct {
	*consumeCmd
	mu      sync.Mutex // partitions share the output
	out     io.Writer
	page    bytes.Buffer
	printed int
}

// errEnough stops reading when --limit is reached.
var errEnough = errors.New("the limit is reached")

// print writes records at once, or none of them: other commands may append to the same file, and if the disk is
// full, the next run of a consumer prints them again.
func (p *printer) print(records []producer.Stored) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.page.Reset()
	for i := range records {
		if p.Limit > 0 && p.printed == p.Limit {
			break
		}
		p.printed++
		if err := p.record(&records[i]); err != nil {
			return err
		}
	}
	n, err := p.out.Write(p.page.Bytes())
	if err != nil {
		takeBack(p.out, int64(n))
	}
	if err == nil && p.Limit > 0 && p.printed == p.Limit {
		return errEnough
	}
	return err
}

// takeBack removes the last n bytes written to a file, unless others have written after them.
func takeBack(out io.Writer, n int64) {
	f, ok := out.(*os.File)
	if !ok {
		return
	}
	end, err := f.Seek(0, io.SeekCurrent)
	info, failed := f.Stat()
	if err == nil && failed == nil && info.Mode().IsRegular() && info.Size() == end && f.Truncate(end-n) == nil {
		_, _ = f.Seek(end-n, io.SeekStart) // other partitions may go on
	}
}

// record adds one record to the page. The value of a tombstone is an empty line.
func (p *printer) record(r *producer.Stored) error {
	if p.Output == outputJSON && r.JSON == nil { // from readJSONLines: the server's line lacks only the partition
		line := strconv.AppendInt(append(p.page.AvailableBuffer(), `{"partition":`...), int64(*r.Partition), 10)
		p.page.Write(append(line, ','))
		_, err := p.page.Write(r.Value[len("{"):])
		return err
	}
	if p.Output == outputJSON {
		return writeJSON(&p.page, printable(r))
	}
	if p.Offsets {
		fmt.Fprintf(&p.page, "%d\t%d\t", *r.Partition, r.Offset)
	}
	if p.KeySeparator != "" {
		p.page.Write(r.Key)
		p.page.WriteString(p.KeySeparator)
	}
	// Compact adds nothing unless the value is JSON.
	if p.Raw || bytes.IndexByte(r.Value, '\n') < 0 || !utf8.Valid(r.Value) || json.Compact(&p.page, r.Value) != nil {
		p.page.Write(r.Value)
	}
	return p.page.WriteByte('\n')
}
