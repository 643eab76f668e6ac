package main

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/server/webhook"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/journal"
)

// restoreSource is what restore reads: a backup, or a data directory. All of its files are opened first, because root
// then becomes the owner of the new directory, who may not be able to open them.
type restoreSource struct {
	store  io.Reader
	sha256 *[sha256.Size]byte // nil: there is none

	// Only a directory has these files, which are listed by name.
	journal map[string]io.Reader
	secrets map[string]io.Reader // the tokens and the secret key

	opened []*os.File
}

// open opens what a path names. Call close even if it fails.
func (s *restoreSource) open(std *stdio, path string) error {
	if path == "-" {
		s.store = bufio.NewReader(std.in)
		return nil
	}
	f, err := s.openFile(path)
	if err != nil {
		return err
	}
	if info, err := f.Stat(); err == nil && info.IsDir() {
		return s.openDirectory(path)
	}
	s.store = f
	return s.readDigest(path + digestSuffix)
}

func (s *restoreSource) openFile(path string) (*os.File, error) {
	f, err := host.OpenInside(path)
	if err == nil {
		s.opened = append(s.opened, f)
	}
	return f, err
}

func (s *restoreSource) close() {
	for _, f := range s.opened {
		_ = f.Close() // it was only read
	}
}

// readDigest reads the checksum of a backup, if it has one.
func (s *restoreSource) readDigest(path string) error {
	f, err := s.openFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	s.sha256 = new([sha256.Size]byte)
	if _, err := io.ReadFull(hex.NewDecoder(f), s.sha256[:]); err != nil {
		return fmt.Errorf("%s: it does not begin with a SHA-256: %w", path, err)
	}
	return nil
}

func (s *restoreSource) openDirectory(dir string) error {
	f, err := s.openFile(filepath.Join(dir, "oncelog.db"))
	if err != nil {
		return fmt.Errorf("%s cannot be read as a data directory: %w", dir, err)
	}
	if !host.KeepServersOut(f) {
		const why = "so its files would change while they are read; use oncelog backup, or a snapshot of the disk"
		return &exitError{exitInUse, fmt.Errorf("data directory %s: %w, %s", dir, bolt.ErrInUse, why)}
	}
	s.store = f
	if s.journal, err = s.openExisting(dir, journal.Files[:]...); err != nil {
		return err
	}
	s.secrets, err = s.openExisting(dir, access.FileName, webhook.KeyFile)
	return err
}

// openExisting opens those of some files that a directory has.
func (s *restoreSource) openExisting(dir string, names ...string) (map[string]io.Reader, error) {
	files := map[string]io.Reader{}
	for _, name := range names {
		if f, err := s.openFile(filepath.Join(dir, name)); err == nil {
			files[name] = f
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return files, nil
}

// copySecrets gives the new directory the tokens and the secret key of the old one. Without the tokens, its server would
// let everybody in. A file that is already there may be newer, so it stays.
func (s *restoreSource) copySecrets(std *stdio, dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // its files are closed by themselves
	for name, from := range s.secrets {
		if _, err := root.Lstat(name); err == nil {
			fmt.Fprintf(std.err, "oncelog: %s was not copied, because the new directory already has one\n", name)
			continue
		}
		err := writeWhole(root, name, func(w io.Writer) error {
			_, err := io.Copy(w, from)
			return err
		})
		if err != nil {
			return fmt.Errorf("the store is restored, but copy %s yourself before you start the server: %w", name, err)
		}
	}
	return journal.SyncDir(dir)
}
