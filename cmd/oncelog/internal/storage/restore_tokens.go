package storage

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/journal"
)

// warnIfTokensAreMissing warns that a server on the new directory would run without access control.
func (c *RestoreCmd) warnIfTokensAreMissing(std *cli.Stdio, dir string) {
	if c.tokenFile == "" || exists(filepath.Join(dir, c.tokenFile)) {
		return
	}

	const advice = "before you start the new server, and give the file the same owner as the directory"
	if c.tokenFile == access.FileName {
		fmt.Fprintf(std.Err, "oncelog: a backup has no access tokens: if the old server had tokens, "+
			"copy its %s to %s %s\n", access.FileName, c.Dir, advice)
		return
	}
	fmt.Fprintf(std.Err, "oncelog: the access tokens of ONCELOG_ACCESS_FILE are in the old data directory: "+
		"copy its %s to %s %s\n", c.tokenFile, filepath.Join(c.Dir, c.tokenFile), advice)
}

// tokenFileInDataDir returns the path, relative to the data directory, at which a restored directory needs the tokens.
// It returns "" if accessFile exists outside any data directory. A file inside the old one is gone once the restored
// directory has taken that one's place, and the server would then start without access control.
func tokenFileInDataDir(accessFile string) string {
	path, err := filepath.Abs(accessFile)
	if accessFile == "" || err != nil {
		return access.FileName
	}

	// A symbolic link stops working if either the link or its target is in the old directory.
	if inside, ok := pathBelowDataDir(path); ok {
		return inside
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil {
		return access.FileName
	}
	if inside, ok := pathBelowDataDir(target); ok {
		return inside
	}

	if info, err := os.Stat(target); err != nil || info.IsDir() {
		return access.FileName
	}
	return ""
}

// pathBelowDataDir returns the part of an absolute path that follows the nearest data directory above it.
func pathBelowDataDir(path string) (inside string, ok bool) {
	for path != filepath.Dir(path) {
		path, inside = filepath.Dir(path), filepath.Join(filepath.Base(path), inside)
		if isDataDir(path) {
			return inside, true
		}
	}
	return "", false
}

// isDataDir reports whether dir has any file of a store, or is the directory that a server would use. A restore often
// follows the loss of some or all of those files.
func isDataDir(dir string) bool {
	hasFile := func(name string) bool { return exists(filepath.Join(dir, name)) }
	if hasFile("oncelog.db") || slices.ContainsFunc(journal.Files[:], hasFile) {
		return true
	}

	info, err := os.Stat(dir)
	served, errServed := os.Stat(cmp.Or(os.Getenv("ONCELOG_DATA"), "oncelog-data"))
	return err == nil && errServed == nil && os.SameFile(info, served)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
