package access

import (
	"crypto"
	"io"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// blockedKey is a key whose signatures do not finish until end is closed.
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

// A flood of handshakes gets half of the processors, and a queue of limited length.
func TestConcurrentSignaturesAreLimited(t *testing.T) {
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
		if begun, want := int(blocked.begun.Load()), max(runtime.GOMAXPROCS(0)/2, 1); begun != want {
			t.Errorf("got %d concurrent signatures, want %d", begun, want)
		}
		if refused.Load() != 3 {
			t.Errorf("got %d refusals, want 3", refused.Load())
		}
	})
}
