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
	// format rises with that of the records and rows in the groups. Add 1 with each change to the objects themselves.
	format = uint16(bolt.Format)

	mostText = 255
	// mostBare is above the size of any object without groups.
	mostBare = 1 << 10
	// mostGroupBytes is far above what an engine lets wait for one round.
	mostGroupBytes = 1 << 30
	// objectWeight is what an object adds to the size of the log besides its groups, for the request that fetches it.
	objectWeight = 16 << 10
)

type kind uint8

const (
	kindData   kind = iota + 1
	kindClosed      // the writer has stopped, so another may take over at once
	kindFence       // a new writer begins
)

// head has the fields of a fixed size.
type head struct {
	Kind     kind
	Slot     uint64
	Time     int64    // in nanoseconds; it never goes back
	LogSize  int64    // up to and including this object
	Random   [16]byte // so that no two attempts to take a slot have the same bytes
	Previous [sha256.Size]byte
}

// author is who writes an object.
type author struct{ directory, name string }

// object is a slot of the log.
type object struct {
	head
	format uint16
	store  string
	author author
	packed []byte // the groups
	hash   [sha256.Size]byte
}

func (o *object) place() bolt.Place { return bolt.Place{Slot: o.Slot, Hash: o.hash} }

func (h *head) time() time.Time { return time.Unix(0, h.Time).UTC() }

// first returns slot 0 of a new log, and its bytes.
func first(store string, by author) (*object, []byte) {
	o := &object{head: head{Kind: kindFence, Time: time.Now().UnixNano()}, store: store, author: by}
	return o, o.encode(nil)
}

// next returns an object for the slot after o, and its bytes.
func (o *object) next(k kind, by author, groups []bolt.Group) (*object, []byte) {
	size := 0
	for i := range groups {
		size += 2*binary.MaxVarintLen64 + len(groups[i].Payload)
	}
	plain := make([]byte, 0, size)
	for i := range groups {
		plain = binary.AppendUvarint(plain, groups[i].Number)
		plain = append(binary.AppendUvarint(plain, uint64(len(groups[i].Payload))), groups[i].Payload...)
	}
	n := &object{store: o.store, author: by, head: head{
		Kind: k, Slot: o.Slot + 1, Time: max(o.Time, time.Now().UnixNano()),
		LogSize: o.LogSize + int64(len(plain)) + objectWeight, Previous: o.hash,
	}}
	return n, n.encode(plain)
}

// encode completes a new object and returns its bytes.
func (o *object) encode(groups []byte) []byte {
	o.format = format
	rand.Read(o.Random[:])
	b := append(make([]byte, 0, mostBare+s2.MaxEncodedLen(len(groups))), magic...)
	b, _ = binary.Append(binary.BigEndian.AppendUint16(b, format), binary.BigEndian, &o.head) // head has a fixed size
	for _, text := range []string{o.store, o.author.directory, o.author.name} {
		text = strings.ToValidUTF8(text[:min(len(text), mostText)], "")
		b = append(append(b, byte(len(text))), text...) // at most mostText
	}
	if len(groups) > 0 {
		b = b[:len(b)+len(s2.Encode(b[len(b):cap(b)], groups))] // in place, as there is room for the worst case
	}
	o.hash = sha256.Sum256(b)
	return append(b, o.hash[:]...)
}

var errMalformed = errors.New("it is not an object of the log")

// parse checks and decodes the object of a slot. It fails with [ErrDamaged] and [bolt.ErrNewer].
func parse(slot uint64, b []byte) (*object, error) {
	end := len(b) - sha256.Size
	if end < len(magic)+2 || !bytes.HasPrefix(b, []byte(magic)) {
		return nil, damaged(slot, errMalformed)
	}
	o := &object{hash: sha256.Sum256(b[:end])}
	if !bytes.Equal(o.hash[:], b[end:]) {
		return nil, damaged(slot, errors.New("its checksum is wrong"))
	}
	if o.format = binary.BigEndian.Uint16(b[len(magic):]); o.format > format {
		return nil, fmt.Errorf("%s has format %d, and this program reads up to %d: %w", slotName(slot), o.format, format, bolt.ErrNewer)
	}
	b = b[len(magic)+2 : end]
	n, err := binary.Decode(b, binary.BigEndian, &o.head)
	if err != nil {
		return nil, damaged(slot, errMalformed)
	}
	b = b[n:]
	for _, text := range []*string{&o.store, &o.author.directory, &o.author.name} {
		if len(b) == 0 || len(b) <= int(b[0]) {
			return nil, damaged(slot, errMalformed)
		}
		*text, b = string(b[1:1+int(b[0])]), b[1+int(b[0]):]
	}
	switch {
	case !slices.Contains([]kind{kindData, kindClosed, kindFence}, o.Kind), o.Kind != kindData && len(b) > 0:
		return nil, damaged(slot, errMalformed)
	case o.Slot != slot:
		return nil, damaged(slot, fmt.Errorf("it belongs in slot %d", o.Slot))
	}
	o.packed = b
	return o, nil
}

// groups unpacks the groups of a parsed object. It fails with [ErrDamaged].
func (o *object) groups() (groups []bolt.Group, err error) {
	if len(o.packed) == 0 {
		return nil, nil
	}
	if n, err := s2.DecodedLen(o.packed); err != nil || n > mostGroupBytes {
		return nil, damaged(o.Slot, errMalformed)
	}
	b, err := s2.Decode(nil, o.packed)
	if err != nil {
		return nil, damaged(o.Slot, err)
	}
	for len(b) > 0 {
		number, n := binary.Uvarint(b)
		length, m := binary.Uvarint(b[max(n, 0):])
		if n <= 0 || m <= 0 || length > uint64(len(b[n+m:])) {
			return nil, damaged(o.Slot, errMalformed)
		}
		b = b[n+m:]
		groups, b = append(groups, bolt.Group{Number: number, Payload: b[:length:length]}), b[length:]
	}
	return groups, nil
}

func damaged(slot uint64, why error) error {
	return fmt.Errorf("%w: %s: %w", ErrDamaged, slotName(slot), why)
}
