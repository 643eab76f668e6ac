package keyindex

import "encoding/binary"

// bloomFilter is a split block Bloom filter: if it does not have a key, its slice does not either. A key sets one bit in each
// word of one block, so a test reads one cache line. With 16 bits for each key, one in a thousand other keys passes.
type bloomFilter []byte

const (
	filterBitsPerKey = 16 // for each key
	blockLen         = 64
)

// bloomBlock is eight words.
type bloomBlock [blockLen]byte

func newBloomFilter(keys int) bloomFilter {
	return make(bloomFilter, (keys*filterBitsPerKey/8/blockLen+1)*blockLen)
}

// blockForHash returns the block of a key. Neither that nor the bits in it depend on the first two bytes of the hash, which the
// keys of a slice partly share.
func (f bloomFilter) blockForHash(h *Hash) *bloomBlock {
	n := uint64(binary.BigEndian.Uint32(h[8:])) * uint64(len(f)/blockLen) >> 32
	return (*bloomBlock)(f[n*blockLen:])
}

func (b *bloomBlock) add(h *Hash) {
	bits := binary.BigEndian.Uint64(h[:])
	for word := 0; word < blockLen; word, bits = word+8, bits>>6 {
		b[word+int(bits>>3&7)] |= 1 << (bits & 7)
	}
}

// mayContain does not stop at the first missing bit, because the processor could not predict where that is.
func (b *bloomBlock) mayContain(h *Hash) bool {
	bits := binary.BigEndian.Uint64(h[:])
	word := func(n int) uint64 { return binary.LittleEndian.Uint64(b[8*n:]) >> (bits >> (6 * n) & 63) }
	return word(0)&word(1)&word(2)&word(3)&word(4)&word(5)&word(6)&word(7)&1 == 1
}

// prefetchBlocks brings blocks into the processor's cache. It has a result and is not inlined, or the compiler would drop the reads.
//
//go:noinline
func prefetchBlocks(blocks []*bloomBlock) (sum byte) {
	for _, b := range blocks {
		sum += b[0]
	}
	return sum
}

// legacyBloomFilter is the plain Bloom filter of a slice of format 1 or 2.
type legacyBloomFilter []byte

const legacyFilterBitsPerKey, legacyFilterProbes = 12, 8

// mayContain uses the halves of the hash as two independent hashes.
func (f legacyBloomFilter) mayContain(h *Hash) bool {
	start, step := binary.BigEndian.Uint64(h[:]), binary.BigEndian.Uint64(h[8:])|1
	for n := range uint64(legacyFilterProbes) {
		if at := (start + n*step) % uint64(len(f)*8); f[at/8]&(1<<(at%8)) == 0 {
			return false
		}
	}
	return true
}
