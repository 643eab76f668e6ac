package bolt

import "encoding/binary"

// filter is a split block Bloom filter: if it does not have a key, its slice does not either. A key sets one bit in each
// word of one block, so a test reads one cache line. With 16 bits for each key, one in a thousand other keys passes.
type filter []byte

const (
	filterBits = 16 // for each key
	blockWords = 8
	blockLen   = blockWords * 8
)

func newFilter(keys int) filter { return make(filter, (keys*filterBits/8/blockLen+1)*blockLen) }

// probe is what a key sets in any filter.
type probe struct {
	block uint64 // as a fraction of 2^32
	bits  [blockWords]uint64
}

// set makes it the probe of a hash. It does not use the first two bytes, which the keys of a slice partly share.
func (p *probe) set(h *keyHash) {
	p.block = uint64(binary.BigEndian.Uint32(h[8:]))
	bits := binary.BigEndian.Uint64(h[:])
	for i := range p.bits {
		p.bits[i] = 1 << (bits & 63)
		bits >>= 6
	}
}

func (f filter) block(p *probe) *[blockLen]byte {
	return (*[blockLen]byte)(f[p.block*uint64(len(f)/blockLen)>>32*blockLen:])
}

func (f filter) add(p *probe) {
	block := f.block(p)
	for i, bit := range &p.bits {
		binary.LittleEndian.PutUint64(block[i*8:], binary.LittleEndian.Uint64(block[i*8:])|bit)
	}
}

// has does not stop at the first missing bit. Without that branch, the processor waits for several filters at once.
func (f filter) has(p *probe) bool {
	b, word := f.block(p), binary.LittleEndian
	return p.bits[0]&^word.Uint64(b[0:])|p.bits[1]&^word.Uint64(b[8:])|
		p.bits[2]&^word.Uint64(b[16:])|p.bits[3]&^word.Uint64(b[24:])|
		p.bits[4]&^word.Uint64(b[32:])|p.bits[5]&^word.Uint64(b[40:])|
		p.bits[6]&^word.Uint64(b[48:])|p.bits[7]&^word.Uint64(b[56:]) == 0
}

// oldFilter is the plain Bloom filter of a slice of format 1 or 2.
type oldFilter []byte

const oldFilterBits, oldFilterProbes = 12, 8

// has uses the halves of the hash as two independent hashes.
func (f oldFilter) has(h *keyHash) bool {
	start, step := binary.BigEndian.Uint64(h[:]), binary.BigEndian.Uint64(h[8:])|1
	for n := range uint64(oldFilterProbes) {
		if at := (start + n*step) % uint64(len(f)*8); f[at/8]&(1<<(at%8)) == 0 {
			return false
		}
	}
	return true
}
