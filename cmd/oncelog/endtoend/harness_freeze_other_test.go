//go:build !unix

package endtoend

func (g *serverProcess) freeze() { g.tb.Skip("this system has no SIGSTOP") }

func (*serverProcess) thaw() {}
