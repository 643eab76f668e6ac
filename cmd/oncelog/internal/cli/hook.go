package cli

// A BeforeRunHook is a group of flags with checks that run after parsing, just before the command. A command gets the
// hook by embedding the group, so it cannot forget to call it. An error ends the command with [ExitFailure], whereas
// one from kong's Validate hook is a usage error.
type BeforeRunHook interface {
	BeforeRun(std *Stdio) error
}
