package bolt_test

import (
	"path/filepath"
	"slices"

	"github.com/oncelog/oncelog/store/storetest/faultfs"
)

// These are the ways in which TestMixed stops the engine and starts it again. Each stops it in the middle of the chores.

func (m *mixedRun) kill() {
	m.turn(m.crash)
	m.start(m.rig.dir)
}

func (m *mixedRun) crash() {
	if m.setup.tails {
		m.rig.leaveTail()
	}
	m.rig.crash()
	m.coverage.note(sawCrash, m.rig.Tails().Tails > 0)
}

func (m *mixedRun) shutDown() {
	m.turn(m.rig.close)
	m.start(m.rig.dir)
}

// takeOver goes on in a new directory, which loads the newest base and follows the log from there.
func (m *mixedRun) takeOver() {
	m.turn(m.crash)
	m.disk = nil
	dir := m.t.TempDir()
	if err := m.log.base.load(dir); err != nil {
		m.t.Fatalf("load a base: %v", err)
	}
	m.start(dir)
}

// start checks a directory, and starts the engine on it for all clients.
func (m *mixedRun) start(dir string) {
	m.expectQuietLog()
	m.coverage.addFlushes(m.rig.Tails())
	m.rig.dir = dir
	m.rig.check()
	m.endIfFailed()
	if m.log != nil {
		m.log.follow(m.t, dir, m.rig.opts)
	}
	m.rig = newRigIn(m.t, dir, m.rig.opts)
	for _, c := range m.clients {
		c.engine.mixedStore = m.rig.Store
	}
}

// cutPower has each client make one more call. It then rebuilds from the disk's record what a power cut could have left
// at several moments during and after those calls. A call that was answered before such a moment must have happened. Any
// other must have happened either completely or not at all. The run goes on from the last of those moments.
func (m *mixedRun) cutPower() {
	disk := m.disk
	begun, calls := disk.Position(), map[*mixedClient]*lastCall{}
	for _, c := range m.clients {
		calls[c] = &lastCall{}
	}

	m.besideChores(func() {
		m.eachClient(func(c *mixedClient) {
			c.makeLastCall(calls[c])
			calls[c].answered = disk.Position()
		})
	})

	m.rig.crash()
	m.disk = nil
	events, image := disk.Events(), faultfs.Disk{}
	applied := 0
	for i, moment := range m.momentsToCut(events, begun, calls) {
		if i > 0 {
			m.rig.crash()
		}

		for ; applied < moment; applied++ {
			image.Apply(events[applied])
		}
		dir := m.t.TempDir()
		if err := image.Cut(dir, m.rnd); err != nil {
			m.t.Fatal(err)
		}

		m.start(filepath.Join(dir, "data"))
		m.eachClient(func(c *mixedClient) { c.recoverCall(calls[c], calls[c].answered <= moment) })
		m.compare("after a power cut")
		m.tidy()
	}
}

// momentsToCut picks positions in the disk's record, in their order. Each is right before a sync, where the most is at
// stake. Half of them come before the last call was answered.
func (m *mixedRun) momentsToCut(events []faultfs.Event, begun int, calls map[*mixedClient]*lastCall) (moments []int) {
	answered := begun
	for _, call := range calls {
		answered = max(answered, call.answered)
	}

	for _, end := range []int{answered, answered, len(events), len(events)} {
		moment := begun + m.rnd.IntN(end-begun+1)
		for moment < len(events) && !isSync(&events[moment]) {
			moment++
		}
		moments = append(moments, moment)
	}

	slices.Sort(moments)
	return moments
}

// lastCall is a client's last call before a power cut.
type lastCall struct {
	what     string
	call     mixedCall
	before   string // what the model showed before it
	answered int    // the position in the disk's record by which the client had its response
}

// makeLastCall runs an operation that can be repeated after a power cut, and notes its call.
func (c *mixedClient) makeLastCall(note *lastCall) {
	c.last = note
	c.pick(func(o *mixedOperation) bool { return o.interruptible }).run(c)
	c.last = nil
}

// recoverCall repeats the last call if it had no response and the power cut has undone it. If the engine shows neither
// the state before the call nor that after it, the next comparison fails.
func (c *mixedClient) recoverCall(last *lastCall, answered bool) {
	if !answered && c.describe(c.engine) == last.before {
		c.history = append(c.history, "after the power cut, again: "+last.what)
		_, _ = last.call(c.engine)
	}
}
