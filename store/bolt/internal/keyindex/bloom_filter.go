package keyindex

import "encoding/binary"

// bloomFilter is a split block Bloom filter over the keys of one sorted run. A key sets one bit in each word of
// a single block, so a test reads only one cache line. At 16 bits per key, the false positive rate is about
// 0.1%.
type bloomFilter []byte

const (
	filterBitsPerKey = 16
	blockLen         = 64
)

// bloomBlock is one block of a Bloom filter: eight 64-bit words, the size of a cache line.
type bloomBlock [blockLen]byte

func newBloomFilter(keys int) bloomFilter {
	return make(bloomFilter, (keys*filterBitsPerKey/8/blockLen+1)*blockLen)
}

// blockForHash returns the Bloom filter block for a key's hash. The filter ignores the first two bytes of the
// hash: keys are grouped into sorted runs by those bytes, so within one run they are not random.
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

// mayContain reports whether all of the hash's bits are set in the block. It always tests all eight, because an
// early exit would cause branch mispredictions.
func (b *bloomBlock) mayContain(h *Hash) bool {
	bits := binary.BigEndian.Uint64(h[:])
	word := func(n int) uint64 { return binary.LittleEndian.Uint64(b[8*n:]) >> (bits >> (6 * n) & 63) }
	return word(0)&word(1)&word(2)&word(3)&word(4)&word(5)&word(6)&word(7)&1 == 1
}

// prefetchBlocks loads Bloom filter blocks into the CPU cache. It returns a value and is not inlined, so that
// the compiler cannot optimise the reads away.
//
//go:noinline
func prefetchBlocks(blocks []*bloomBlock) (sum byte) {
	for _, b := range blocks {
		sum += b[0]
	}
	return sum
}

// legacyBloomFilter is the classic, unblocked Bloom filter that disk formats 1 and 2 used.
type legacyBloomFilter []byte

const legacyFilterBitsPerKey, legacyFilterProbes = 12, 8

// mayContain reports whether the key may be in the filter. It uses double hashing, with the two halves of h as
// independent hashes.
func (f legacyBloomFilter) mayContain(h *Hash) bool {
	start, step := binary.BigEndian.Uint64(h[:]), binary.BigEndian.Uint64(h[8:])|1
	for n := range uint64(legacyFilterProbes) {
		if at := (start + n*step) % uint64(len(f)*8); f[at/8]&(1<<(at%8)) == 0 {
			return false
		}
	}
	return true
}
