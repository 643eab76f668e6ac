package access

import (
	"crypto"
	"io"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

type blockedKey struct {
	crypto.Signer
	begun atomic.Int32
	end   chan struct{}
}

func (k *blockedKey) Sign(io.Reader, []byte, crypto.SignerOpts) ([]byte, error) {
	k.begun.Add(1)
	<-k.end
	return nil, nil
}

// TestCostlyKey: a flood of handshakes gets half of the processors, and a queue that is limited.
func TestCostlyKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blocked := &blockedKey{end: make(chan struct{})}
		defer close(blocked.end)
		key := newConcurrencyLimitedSigner(blocked)
		var refused atomic.Int32
		for range maxHandshakes + 3 {
			go func() {
				if _, err := key.Sign(nil, nil, nil); err != nil {
					refused.Add(1)
				}
			}()
		}

		synctest.Wait()
		if begun := int(blocked.begun.Load()); begun != max(runtime.GOMAXPROCS(0)/2, 1) || refused.Load() != 3 {
			t.Errorf("%d sign at once, and %d are refused", begun, refused.Load())
		}
	})
}
