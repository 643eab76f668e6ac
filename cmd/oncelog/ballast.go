package main

// scanBallastBytes is smaller than a server's ballast, because a larger one gains little more.
const scanBallastBytes = 32 << 20

// ballastBytes returns the size of a command's GC ballast; see [heapBallastBytes].
//
// The commands that check a whole store read all of it, but keep almost nothing. Without a ballast, they would spend
// about a third of their processor time on garbage collection. Other commands get none, because some of them run for
// months with little memory.
func ballastBytes(command string) int {
	switch command {
	case "check", "restore", "verify":
		return scanBallastBytes
	default:
		return 0
	}
}
