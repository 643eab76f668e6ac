package access

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// replacedFiles tracks which of the reloaded files have been replaced behind a mount.
//
// A bind mount of a single file stays attached to that file's inode. `oncelog token`, certificate renewals and most
// editors write a new file and rename it, so a container with such a mount keeps reading the old contents. The old
// file's link count then drops to 0, unless it was only renamed.
type replacedFiles struct {
	mu    sync.Mutex
	paths []string

	findInherited sync.Once
	inherited     []string // the watched paths that stood for file descriptors at startup
	grantsSource  string   // the [nameOfMountedFile] of the grants file at startup
}

// ReplacedFiles returns the paths of those TLS files that were mounted as single files, and had been replaced or deleted
// outside the mount at the last [Control.Reload]. No later change to such a file is visible until it is mounted again.
func (c *Control) ReplacedFiles() []string {
	return slices.DeleteFunc(c.replaced.current(), func(path string) bool { return path == c.options.File })
}

func (r *replacedFiles) current() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.paths)
}

// detectReplacedFiles finds the files that have been replaced, and logs a warning for each new one.
func (c *Control) detectReplacedFiles() {
	watched := []string{c.options.File}
	if t := c.options.TLS; t != nil {
		watched = append(watched, t.options.Cert, t.options.Key, t.options.ClientCA)
	}

	c.replaced.findInherited.Do(func() {
		c.replaced.grantsSource = nameOfMountedFile(c.options.File)
		for _, path := range watched {
			if isInheritedFile(path) {
				c.replaced.inherited = append(c.replaced.inherited, path)
			}
		}
	})

	var paths []string
	for _, path := range watched {
		mayBeMounted := path != "" && !slices.Contains(c.replaced.inherited, path)
		if mayBeMounted && !slices.Contains(paths, path) && leadsToUnlinkedFile(path) {
			paths = append(paths, path)
		}
	}

	for _, path := range c.replaced.set(paths) {
		c.log.Warn("a file that is mounted by itself has been replaced, but the server still reads the old one; "+
			"mount the file's folder instead, and restart", slog.String("file", path))
	}
}

// checkGrantsFileNotReplaced fails if a mount hides the current grants file. Call detectReplacedFiles first.
func (c *Control) checkGrantsFileNotReplaced() error {
	file := c.options.File
	wasRenamed := false
	if c.replaced.grantsSource != "" {
		source := nameOfMountedFile(file)
		wasRenamed = source != "" && source != c.replaced.grantsSource
	}

	if !wasRenamed && !slices.Contains(c.replaced.current(), file) {
		return nil
	}
	return fmt.Errorf("%s is mounted without its folder, and the mount still shows an old version of it; "+
		"restart the container, and mount the folder from then on", file)
}

var mountInfoEscaper = strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`)

// nameOfMountedFile returns the name that the file mounted at path has outside the mount, or "" if Linux lists no such
// mount. The name changes when an editor keeps the old file as its backup.
func nameOfMountedFile(path string) string {
	path, errAbs := filepath.Abs(path)
	path, errLinks := filepath.EvalSymlinks(path)
	mounts, errRead := os.ReadFile("/proc/self/mountinfo")
	if errors.Join(errAbs, errLinks, errRead) != nil {
		return ""
	}

	const sourceField, mountPointField = 3, 4
	name, mountPoint := "", mountInfoEscaper.Replace(path)
	for line := range strings.Lines(string(mounts)) {
		if fields := strings.Split(line, " "); len(fields) > mountPointField && fields[mountPointField] == mountPoint {
			name = filepath.Base(fields[sourceField])
		}
	}
	return name
}

// set stores the current paths, and returns those that are new.
func (r *replacedFiles) set(paths []string) (added []string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, path := range paths {
		if !slices.Contains(r.paths, path) {
			added = append(added, path)
		}
	}
	r.paths = paths
	return added
}

var descriptorPathPattern = regexp.MustCompile(`^/(dev/stdin|(dev|proc/[^/]+)/fd/\d+)$`)

// isInheritedFile reports whether path stands for a file descriptor, such as /dev/fd/9. A start script can pass a key
// that way to keep it off the disk. Such a file has no links by design, so no restart would end a warning about it.
func isInheritedFile(path string) bool {
	if descriptorPathPattern.MatchString(filepath.Clean(path)) {
		return true
	}

	// A symbolic link to the descriptor of a file without a name can be opened, but not resolved. A mount can be both.
	_, err := filepath.EvalSymlinks(path)
	return err != nil && leadsToUnlinkedFile(path)
}

// leadsToUnlinkedFile reports whether path still leads to a file that no directory lists.
func leadsToUnlinkedFile(path string) bool {
	file, err := os.Stat(path)
	if err != nil || !hasNoLinks(file) {
		return false
	}

	// Some file systems report a link count of 0 for everything.
	if dir, err := os.Stat(filepath.Dir(path)); err != nil || hasNoLinks(dir) {
		return false
	}

	// An ordinary replacement during the first Stat also shows a count of 0, but the path then leads to the new file.
	again, err := os.Stat(path)
	return err == nil && hasNoLinks(again) && os.SameFile(file, again)
}
