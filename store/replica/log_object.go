package replica

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/oncelog/oncelog/store/bolt"
)

// A log object has the following binary layout, with big-endian numbers:
//
//	"oncelog\n", the format version (2 bytes), and the fields of logObjectHeader
//	the store ID, the primary's directory ID and the primary's name, each prefixed with its length (1 byte)
//	for kindData only: an S2-compressed block of commit groups, each prefixed with its number and length (varints)
//	the SHA-256 of all preceding bytes
//
// Future formats must keep the layout of the first ten bytes and the checksum, so that an older release can
// tell a newer format from corruption.
const (
	magic = "oncelog\n"
	// currentFormat is the format version written to new replication log objects. It equals the storage
	// engine's disk format version, because the objects contain the engine's write-ahead log entries. If the
	// layout of the objects themselves changes, add 1 here.
	currentFormat = uint16(bolt.Format)

	maxStringBytes = 255
	// maxEmptyObjectBytes is an upper bound on the size of a log object that contains no commit groups, such as
	// a heartbeat.
	maxEmptyObjectBytes = 1 << 10
	// maxGroupBytes limits the uncompressed size of the commit groups in one log object. It is far more than
	// the storage engine ever queues for one upload.
	maxGroupBytes = 1 << 30
	// objectOverheadBytes is how much each object adds to the replication log's nominal size, on top of its
	// payload. Replay needs one request per object, so many small objects should also trigger a new base
	// backup.
	objectOverheadBytes = 16 << 10
)

type logObjectKind uint8

const (
	kindData   logObjectKind = iota + 1
	kindClosed               // the primary has shut down cleanly, so a standby may take over immediately
	kindFence                // a new primary has taken over, and this object blocks the old primary's next write
)

// logObjectHeader holds the fixed-size fields of a log object, in the order in which they are encoded. Slot is
// the object's number, and Previous is the hash of the preceding object.
type logObjectHeader struct {
	Kind     logObjectKind
	Slot     uint64
	Time     int64    // creation time in Unix nanoseconds; never less than the previous object's
	LogSize  int64    // cumulative uncompressed size of the log including this object; used to schedule base backups
	Random   [16]byte // nonce that lets a server tell its own object from a competing write to the same name
	Previous [sha256.Size]byte
}

// A writerIdentity identifies the server that wrote a log object, by its data directory's random ID and its
// display name.
type writerIdentity struct{ directory, name string }

// A logObject is one numbered entry of the replication log, stored as one object in the bucket.
type logObject struct {
	logObjectHeader
	format           uint16
	storeID          string
	author           writerIdentity
	compressedGroups []byte // the S2-compressed payload; set by parseLogObject, and nil once a follower has applied it
	hash             [sha256.Size]byte
}

func (o *logObject) logPosition() bolt.Place { return bolt.Place{Slot: o.Slot, Hash: o.hash} }

func (h *logObjectHeader) time() time.Time { return time.Unix(0, h.Time).UTC() }

// newFirstLogObject builds object 0 of a new replication log, and returns it with its encoding.
func newFirstLogObject(storeID string, author writerIdentity) (*logObject, []byte) {
	o := &logObject{
		logObjectHeader: logObjectHeader{Kind: kindFence, Time: time.Now().UnixNano()},
		storeID:         storeID,
		author:          author,
	}
	return o, o.encode(nil)
}

// buildNextLogObject builds the log object that follows o and contains the given commit groups, and returns it with
// its encoding.
func (o *logObject) buildNextLogObject(
	k logObjectKind, author writerIdentity, groups []bolt.Group,
) (*logObject, []byte) {
	size := 0
	for i := range groups {
		size += 2*binary.MaxVarintLen64 + len(groups[i].Payload)
	}
	plain := make([]byte, 0, size)
	for i := range groups {
		plain = binary.AppendUvarint(plain, groups[i].Number)
		plain = append(binary.AppendUvarint(plain, uint64(len(groups[i].Payload))), groups[i].Payload...)
	}

	n := &logObject{
		storeID: o.storeID,
		author:  author,
		logObjectHeader: logObjectHeader{
			Kind:     k,
			Slot:     o.Slot + 1,
			Time:     max(o.Time, time.Now().UnixNano()),
			LogSize:  o.LogSize + int64(len(plain)) + objectOverheadBytes,
			Previous: o.hash,
		},
	}
	return n, n.encode(plain)
}

// encode serializes a new log object, compressing the already encoded commit groups. It also sets the object's
// format, nonce and hash.
func (o *logObject) encode(groups []byte) []byte {
	o.format = currentFormat
	rand.Read(o.Random[:])

	b := append(make([]byte, 0, maxEmptyObjectBytes+s2.MaxEncodedLen(len(groups))), magic...)
	// binary.Append cannot fail, because the header is a fixed-size struct.
	b, _ = binary.Append(binary.BigEndian.AppendUint16(b, currentFormat), binary.BigEndian, &o.logObjectHeader)
	for _, text := range []string{o.storeID, o.author.directory, o.author.name} {
		text = strings.ToValidUTF8(text[:min(len(text), maxStringBytes)], "")
		// The length fits in a byte, because text was truncated to maxStringBytes.
		b = append(append(b, byte(len(text))), text...)
	}

	if len(groups) > 0 {
		// Compress directly into b, which has capacity for the worst case.
		b = b[:len(b)+len(s2.Encode(b[len(b):cap(b)], groups))] //nolint:staticcheck // the bucket's format is S2
	}

	o.hash = sha256.Sum256(b)
	return append(b, o.hash[:]...)
}

var errMalformed = errors.New("it is not an object of the log")

// parseLogObject verifies and decodes the log object with the given number. It returns [ErrDamaged] if the
// object is corrupt, and [bolt.ErrNewer] if its format is too new for this release.
func parseLogObject(objectNumber uint64, b []byte) (*logObject, error) {
	end := len(b) - sha256.Size
	if end < len(magic)+2 || !bytes.HasPrefix(b, []byte(magic)) {
		return nil, newCorruptObjectError(objectNumber, errMalformed)
	}

	o := &logObject{hash: sha256.Sum256(b[:end])}
	if !bytes.Equal(o.hash[:], b[end:]) {
		return nil, newCorruptObjectError(objectNumber, errors.New("its checksum is wrong"))
	}
	if o.format = binary.BigEndian.Uint16(b[len(magic):]); o.format > currentFormat {
		return nil, fmt.Errorf("%s has format %d, and this program reads up to %d: %w",
			logObjectName(objectNumber), o.format, currentFormat, bolt.ErrNewer)
	}

	b = b[len(magic)+2 : end]
	n, err := binary.Decode(b, binary.BigEndian, &o.logObjectHeader)
	if err != nil {
		return nil, newCorruptObjectError(objectNumber, errMalformed)
	}
	b = b[n:]

	for _, text := range []*string{&o.storeID, &o.author.directory, &o.author.name} {
		if len(b) == 0 || len(b) <= int(b[0]) {
			return nil, newCorruptObjectError(objectNumber, errMalformed)
		}
		*text, b = string(b[1:1+int(b[0])]), b[1+int(b[0]):]
	}

	switch {
	case !slices.Contains([]logObjectKind{kindData, kindClosed, kindFence}, o.Kind), o.Kind != kindData && len(b) > 0:
		return nil, newCorruptObjectError(objectNumber, errMalformed)
	case o.Slot != objectNumber:
		return nil, newCorruptObjectError(objectNumber, fmt.Errorf("it belongs in slot %d", o.Slot))
	}

	o.compressedGroups = b
	return o, nil
}

// decodeCommitGroups decompresses and decodes the commit groups of a parsed log object. It returns [ErrDamaged]
// if they are malformed.
func (o *logObject) decodeCommitGroups() (groups []bolt.Group, err error) {
	if len(o.compressedGroups) == 0 {
		return nil, nil
	}

	if n, err := s2.DecodedLen(o.compressedGroups); err != nil || n > maxGroupBytes {
		return nil, newCorruptObjectError(o.Slot, errMalformed)
	}
	b, err := s2.Decode(nil, o.compressedGroups)
	if err != nil {
		return nil, newCorruptObjectError(o.Slot, err)
	}

	for len(b) > 0 {
		number, n := binary.Uvarint(b)
		length, m := binary.Uvarint(b[max(n, 0):])
		if n <= 0 || m <= 0 || length > uint64(len(b[n+m:])) {
			return nil, newCorruptObjectError(o.Slot, errMalformed)
		}
		b = b[n+m:]
		groups = append(groups, bolt.Group{Number: number, Payload: b[:length:length]})
		b = b[length:]
	}
	return groups, nil
}

func newCorruptObjectError(objectNumber uint64, why error) error {
	return fmt.Errorf("%w: %s: %w", ErrDamaged, logObjectName(objectNumber), why)
}
