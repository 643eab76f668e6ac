package bolt

import "context"

// PauseGroup calls release, which must end a [Store.Block]. It lets the committer stage the requests that are queued,
// and keeps it from writing their commit group until the returned function is called.
func (s *Store) PauseGroup(release func()) (finish func()) {
	entered, finished := make(chan struct{}), make(chan struct{})
	pause := func(*commitGroup) error { close(entered); <-finished; return nil }
	s.queue <- &commitRequest{ctx: context.Background(), fn: pause, done: make(chan struct{})}
	release()
	<-entered
	return func() { close(finished) }
}
