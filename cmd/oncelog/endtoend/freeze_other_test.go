//go:build !unix

package endtoend

func (g *gateway) freeze() { g.tb.Skip("this system has no SIGSTOP") }

func (*gateway) thaw() {}
