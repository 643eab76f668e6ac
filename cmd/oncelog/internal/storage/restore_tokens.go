package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/cli"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/journal"
)

// A tokenLocation says where the restored server will look for its access tokens, as seen before the restore.
type tokenLocation struct {
	accessFile string // the value of ONCELOG_ACCESS_FILE
	isMissing  bool   // accessFile names a file that does not exist

	// inDataDir is the path, relative to the data directory, at which the restored directory needs the tokens. It is
	// empty if they are outside any data directory. A file inside the old one is gone once the restored directory has
	// taken that one's place, and the server would then lack its tokens.
	inDataDir string
}

// warnIfTokensAreMissing reminds the user to give the new directory its tokens.
func (c *RestoreCmd) warnIfTokensAreMissing(std *cli.Stdio, dir string) {
	const advice = "before you start the new server, and give the file the same owner as the directory"

	switch t := c.tokens; {
	case t.inDataDir != "" && exists(filepath.Join(dir, t.inDataDir)):
	case t.isMissing:
		fmt.Fprintf(std.Err, "oncelog: ONCELOG_ACCESS_FILE names %s, which does not exist, so the server would not "+
			"start: once the restored directory is in place, put the old server's tokens at that path, "+
			"with the same owner as the directory\n", t.accessFile)
	case t.inDataDir == access.FileName:
		fmt.Fprintf(std.Err, "oncelog: a backup has no access tokens: if the old server had tokens, "+
			"copy its %s to %s %s\n", access.FileName, c.Dir, advice)
	case t.inDataDir != "":
		fmt.Fprintf(std.Err, "oncelog: the access tokens of ONCELOG_ACCESS_FILE are in the old data directory: "+
			"copy its %s to %s %s\n", t.inDataDir, filepath.Join(c.Dir, t.inDataDir), advice)
	}
}

// locateTokens looks for the file that ONCELOG_ACCESS_FILE names, before a restore to newDir.
func locateTokens(accessFile, newDir string) tokenLocation {
	path, err := filepath.Abs(accessFile)
	if accessFile == "" || err != nil {
		return tokenLocation{accessFile: accessFile, inDataDir: access.FileName}
	}
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return tokenLocation{accessFile: accessFile, inDataDir: tokenFileInDataDir(path)}
	}

	// The restore may yet create the file, if its source is a data directory.
	missing := tokenLocation{accessFile: accessFile, isMissing: true}
	missing.inDataDir, _ = pathBelowDataDir(path)
	if dir, err := filepath.Abs(newDir); err == nil {
		if inside, err := filepath.Rel(dir, path); err == nil && filepath.IsLocal(inside) {
			missing.inDataDir = inside
		}
	}
	return missing
}

// tokenFileInDataDir returns [tokenLocation.inDataDir] for an absolute path that is not known to be missing.
func tokenFileInDataDir(path string) string {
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
	served, errServed := os.Stat(cmp.Or(os.Getenv("ONCELOG_DATA"), os.Getenv("ONCELOG_DEFAULT_DATA"), "oncelog-data"))
	return err == nil && errServed == nil && os.SameFile(info, served)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
