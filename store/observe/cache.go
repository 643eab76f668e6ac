package observe

import "iter"

// twoGenerationCache approximates an LRU cache with two maps. When the young map is full, it replaces the old
// one. The cache thus retains at least the generationSize most recently used keys, and at most twice as many.
type twoGenerationCache[K comparable, V any] struct {
	generationSize int
	young, old     map[K]*V
}

// get returns the value for k, or nil, without marking k as recently used.
func (c *twoGenerationCache[K, V]) get(k K) *V {
	if v := c.young[k]; v != nil {
		return v
	}
	return c.old[k]
}

// getOrCreate returns the value for k, creating a zero value if needed, and marks k as recently used.
func (c *twoGenerationCache[K, V]) getOrCreate(k K) *V {
	if v := c.young[k]; v != nil {
		return v
	}

	v := c.old[k]
	if v == nil {
		v = new(V)
	}

	if c.young == nil || len(c.young) == c.generationSize {
		c.young, c.old = map[K]*V{}, c.young
	}
	c.young[k] = v
	return v
}

func (c *twoGenerationCache[K, V]) delete(k K) {
	delete(c.young, k)
	delete(c.old, k)
}

// all iterates over the cache, yielding each key once. Keys may be deleted during the iteration.
func (c *twoGenerationCache[K, V]) all() iter.Seq2[K, *V] {
	return func(yield func(K, *V) bool) {
		for k, v := range c.old {
			if c.young[k] == nil && !yield(k, v) {
				return
			}
		}
		for k, v := range c.young {
			if !yield(k, v) {
				return
			}
		}
	}
}
