// Package faultfs is a fault-injecting file system for tests. It passes operations through to a backing
// directory, and can simulate failed or short writes, a failed or slow fsync, read errors and a full disk. It
// can also record all writes and syncs, from which [Disk] computes what would survive a power loss. Start
// reading at [New] in faultfs.go and [Fault] in faults.go.
//
// The file system uses FUSE, so the program under test runs unmodified. The FUSE server is a child process that
// runs the test binary again, so the TestMain of a package that uses faultfs must call [Serve] first. A single
// process would deadlock on a memory-mapped file: the garbage collector waits for the page fault, and the page
// fault waits for the FUSE server, which the collector has paused.
//
// An fsync is only recorded. The backing directory is never synced.
//
// This package is an implementation detail of oncelog, and can change in any release.
package faultfs
