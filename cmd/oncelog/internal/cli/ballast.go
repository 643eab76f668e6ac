package cli

// A BallastCommand is a command that runs with a GC ballast: an allocation that is never touched, and so uses no physical
// memory. The garbage collector runs whenever the heap has doubled, so a ballast helps a command that allocates much but
// keeps little. It also lets more garbage pile up, which is why other commands get none: some of them run for months
// with little memory.
type BallastCommand interface {
	// BallastBytes returns the size of the ballast, which is held until the command ends.
	BallastBytes(std *Stdio) int
}

// ScanBallastBytes is the ballast of the commands that read a whole store. Without it, they would spend about a third of
// their processor time on garbage collection. A larger one gains little more.
const ScanBallastBytes = 32 << 20
