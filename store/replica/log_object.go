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

// An object of the log is, with numbers in big-endian order:
//
//	"oncelog\n", the format (2 bytes), the fields of head
//	the ids of the store and of the writer's directory, and the writer's name, each after its length (1 byte)
//	only in data: an S2 block of groups, each after its number and its length (varints)
//	the SHA-256 of all that
//
// Every later format has to keep the first ten bytes and the checksum, so that damage can be told from a newer format.
const (
	magic = "oncelog\n"
	// currentFormat rises with that of the records and rows in the groups. Add 1 with each change to the objects themselves.
	currentFormat = uint16(bolt.Format)

	maxStringBytes = 255
	// maxEmptyObjectBytes is above the size of any object without groups.
	maxEmptyObjectBytes = 1 << 10
	// maxGroupBytes is far above what an engine lets wait for one round.
	maxGroupBytes = 1 << 30
	// objectOverheadBytes is what an object adds to the size of the log besides its groups, for the request that fetches it.
	objectOverheadBytes = 16 << 10
)

type logObjectKind uint8

const (
	kindData   logObjectKind = iota + 1
	kindClosed               // the writer has stopped, so another may take over at once
	kindFence                // a new writer begins
)

// logObjectHeader has the fields of a fixed size.
type logObjectHeader struct {
	Kind     logObjectKind
	Slot     uint64
	Time     int64    // in nanoseconds; it never goes back
	LogSize  int64    // up to and including this object
	Random   [16]byte // so that no two attempts to take a slot have the same bytes
	Previous [sha256.Size]byte
}

// writerIdentity is who writes an object.
type writerIdentity struct{ directory, name string }

// logObject is a slot of the log.
type logObject struct {
	logObjectHeader
	format           uint16
	storeID          string
	author           writerIdentity
	compressedGroups []byte // the groups
	hash             [sha256.Size]byte
}

func (o *logObject) logPosition() bolt.Place { return bolt.Place{Slot: o.Slot, Hash: o.hash} }

func (h *logObjectHeader) time() time.Time { return time.Unix(0, h.Time).UTC() }

// newFirstLogObject returns slot 0 of a new log, and its bytes.
func newFirstLogObject(store string, by writerIdentity) (*logObject, []byte) {
	o := &logObject{logObjectHeader: logObjectHeader{Kind: kindFence, Time: time.Now().UnixNano()}, storeID: store, author: by}
	return o, o.encode(nil)
}

// newSuccessor returns an object for the slot after o, and its bytes.
func (o *logObject) newSuccessor(k logObjectKind, by writerIdentity, groups []bolt.Group) (*logObject, []byte) {
	size := 0
	for i := range groups {
		size += 2*binary.MaxVarintLen64 + len(groups[i].Payload)
	}
	plain := make([]byte, 0, size)
	for i := range groups {
		plain = binary.AppendUvarint(plain, groups[i].Number)
		plain = append(binary.AppendUvarint(plain, uint64(len(groups[i].Payload))), groups[i].Payload...)
	}
	n := &logObject{storeID: o.storeID, author: by, logObjectHeader: logObjectHeader{
		Kind: k, Slot: o.Slot + 1, Time: max(o.Time, time.Now().UnixNano()),
		LogSize: o.LogSize + int64(len(plain)) + objectOverheadBytes, Previous: o.hash,
	}}
	return n, n.encode(plain)
}

// encode completes a new object and returns its bytes.
func (o *logObject) encode(groups []byte) []byte {
	o.format = currentFormat
	rand.Read(o.Random[:])
	b := append(make([]byte, 0, maxEmptyObjectBytes+s2.MaxEncodedLen(len(groups))), magic...)
	b, _ = binary.Append(binary.BigEndian.AppendUint16(b, currentFormat), binary.BigEndian, &o.logObjectHeader) // head has a fixed size
	for _, text := range []string{o.storeID, o.author.directory, o.author.name} {
		text = strings.ToValidUTF8(text[:min(len(text), maxStringBytes)], "")
		b = append(append(b, byte(len(text))), text...) // at most mostText
	}
	if len(groups) > 0 {
		b = b[:len(b)+len(s2.Encode(b[len(b):cap(b)], groups))] // in place, as there is room for the worst case
	}
	o.hash = sha256.Sum256(b)
	return append(b, o.hash[:]...)
}

var errMalformed = errors.New("it is not an object of the log")

// parseLogObject checks and decodes the object of a slot. It fails with [ErrDamaged] and [bolt.ErrNewer].
func parseLogObject(slot uint64, b []byte) (*logObject, error) {
	end := len(b) - sha256.Size
	if end < len(magic)+2 || !bytes.HasPrefix(b, []byte(magic)) {
		return nil, newCorruptObjectError(slot, errMalformed)
	}
	o := &logObject{hash: sha256.Sum256(b[:end])}
	if !bytes.Equal(o.hash[:], b[end:]) {
		return nil, newCorruptObjectError(slot, errors.New("its checksum is wrong"))
	}
	if o.format = binary.BigEndian.Uint16(b[len(magic):]); o.format > currentFormat {
		return nil, fmt.Errorf("%s has format %d, and this program reads up to %d: %w", logObjectName(slot), o.format, currentFormat, bolt.ErrNewer)
	}
	b = b[len(magic)+2 : end]
	n, err := binary.Decode(b, binary.BigEndian, &o.logObjectHeader)
	if err != nil {
		return nil, newCorruptObjectError(slot, errMalformed)
	}
	b = b[n:]
	for _, text := range []*string{&o.storeID, &o.author.directory, &o.author.name} {
		if len(b) == 0 || len(b) <= int(b[0]) {
			return nil, newCorruptObjectError(slot, errMalformed)
		}
		*text, b = string(b[1:1+int(b[0])]), b[1+int(b[0]):]
	}
	switch {
	case !slices.Contains([]logObjectKind{kindData, kindClosed, kindFence}, o.Kind), o.Kind != kindData && len(b) > 0:
		return nil, newCorruptObjectError(slot, errMalformed)
	case o.Slot != slot:
		return nil, newCorruptObjectError(slot, fmt.Errorf("it belongs in slot %d", o.Slot))
	}
	o.compressedGroups = b
	return o, nil
}

// decodeCommitGroups unpacks the groups of a parsed object. It fails with [ErrDamaged].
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
		groups, b = append(groups, bolt.Group{Number: number, Payload: b[:length:length]}), b[length:]
	}
	return groups, nil
}

func newCorruptObjectError(slot uint64, why error) error {
	return fmt.Errorf("%w: %s: %w", ErrDamaged, logObjectName(slot), why)
}
