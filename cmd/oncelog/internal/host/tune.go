package host

import (
	"os"
	"runtime"
	"runtime/debug"
	"sync"
)

// TuneForStore prepares the Go runtime for serving from a store on disk. Call it when the store is open.
func TuneForStore() {
	incrementMaxProcs()
	// The start leaves as much garbage as state, and an idle server would keep it for minutes.
	debug.FreeOSMemory()
}

// incrementMaxProcs raises GOMAXPROCS by one, unless the operator has set it. The goroutine that syncs the journal spends
// most of its time in a system call, and keeps its processor until the runtime notices. Afterwards it has to wait for
// one, and every append with it. On two cores, one more makes single appends a tenth to a fifth faster.
var incrementMaxProcs = sync.OnceFunc(func() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + 1)
	}
})
