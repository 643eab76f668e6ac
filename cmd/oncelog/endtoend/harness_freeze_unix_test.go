//go:build unix

package endtoend

import "syscall"

// freeze stops the process without ending it, and waits until that has taken effect.
func (g *serverProcess) freeze() {
	g.tb.Helper()
	g.signal(syscall.SIGSTOP)
	if _, err := syscall.Wait4(g.cmd.Process.Pid, nil, syscall.WUNTRACED, nil); err != nil {
		g.tb.Fatal(err)
	}
}

// thaw lets a frozen process continue.
func (g *serverProcess) thaw() {
	g.tb.Helper()
	g.signal(syscall.SIGCONT)
}
