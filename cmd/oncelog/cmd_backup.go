package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
	"github.com/oncelog/oncelog/producer"
	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/importer"
	"github.com/oncelog/oncelog/store/journal"
)

// digestSuffix is the suffix of the file with a backup's SHA-256, in the format of sha256sum.
const digestSuffix = ".sha256"

type backupCmd struct {
	File string `arg:"" help:"The file to write, which must not exist. - is standard output."`
	remote
}

func (backupCmd) Help() string {
	return `Writes a copy of the whole store to a file, as it is at one moment. The server keeps working meanwhile. It first makes the copy in its data directory, so that much space must be free there.

The checksum of the copy is written to FILE.sha256, which sha256sum -c can read. If the disk has damaged records, the copy has the damage, too: oncelog verify finds it. You need the scope admin for all topics. The backup has neither the access tokens nor the secret key. Keep copies of access.json and secret.key from the data directory as well.`
}

// Run copies it. An interrupted backup cannot be mistaken for a complete one.
func (c *backupCmd) Run(ctx context.Context, std *stdio, client *producer.Client) error {
	if c.File == "-" {
		b, err := copyBackup(ctx, std, client, verbatim(std.out))
		if err == nil {
			_, err = fmt.Fprintf(std.err, "%d bytes, SHA-256 %x\n", b.Size, b.SHA256)
		}
		return err
	}
	if _, err := os.Lstat(c.File); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(fmt.Errorf("%s exists already", c.File), err)
	}
	dir, name := filepath.Split(c.File) // unlike Dir, it keeps .. after a link
	dir = cmp.Or(dir, ".")
	root, err := openDirectory(dir)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // its files are closed by themselves
	var b producer.Backup
	err = writeWhole(root, name, func(w io.Writer) (err error) {
		if b, err = copyBackup(ctx, std, client, w); err != nil {
			return err
		}
		return writeWhole(root, name+digestSuffix, func(w io.Writer) error {
			_, err := fmt.Fprintf(w, "%x  %s\n", b.SHA256, name)
			return err
		})
	})
	if err == nil {
		err = journal.SyncDir(dir)
	}
	if err == nil {
		_, err = fmt.Fprintf(std.out, "%s: %d bytes, SHA-256 %x\n", c.File, b.Size, b.SHA256)
	}
	return err
}

// openDirectory is [host.OpenInside] for a directory to create files in.
func openDirectory(dir string) (*os.Root, error) {
	d, err := host.OpenInside(dir)
	if err != nil {
		return nil, err
	}
	defer d.Close() //nolint:errcheck // it was only looked at
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	checked, _ := d.Stat()
	if opened, _ := root.Stat("."); !os.SameFile(checked, opened) {
		return nil, errors.Join(fmt.Errorf("%s has just been replaced", dir), root.Close())
	}
	return root, nil
}

// writeWhole writes a file, and names it only when it is complete and on disk. A link with that name is replaced,
// not followed.
func writeWhole(dir *os.Root, name string, write func(io.Writer) error) error {
	part := name + "." + rand.Text() + ".part"
	f, err := dir.OpenFile(part, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("%s: %w", dir.Name(), err)
	}
	defer dir.Remove(part) //nolint:errcheck // it is gone when it has got its name
	if err = write(f); err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return err
	}
	return dir.Rename(part, name)
}

func copyBackup(ctx context.Context, std *stdio, client *producer.Client, w io.Writer) (producer.Backup, error) {
	bar := newProgress(std, "backing up", 0)
	defer bar.end()
	return client.Backup(ctx, w, bar.set)
}

type restoreCmd struct {
	File string `arg:"" help:"The backup, - for standard input, a data directory, or a store in a bucket: s3://bucket/prefix, gs://bucket/prefix or az://container/prefix."`
	Dir  string `arg:"" help:"The data directory to create. It may exist if there is no store in it."`

	Damaged bool `help:"Restore the backup although some of it is damaged. Reads of damaged records fail; the rest works."`

	At               moment `group:"From a bucket:" placeholder:"TIME" help:"Restore the store as it was at this time, such as 2026-01-02T03:04:05Z. Default: with all that the bucket has."`
	objectStoreFlags `group:"From a bucket:"`
}

func (restoreCmd) Help() string {
	return `Creates a data directory from a backup, or from the store file of a stopped server. If there is a FILE.sha256, the checksum must match. The data is checked like with oncelog check, and a damaged backup is restored only with --damaged. A backup of an earlier release is upgraded. An existing store in DIR is never touched.

From a data directory, such as a snapshot of a running server's disk, it also takes the journal, the access tokens and the secret key. It leaves that directory unchanged.

From a bucket, it restores the store as it was at --at, with its access tokens. It only reads the bucket, so the servers can keep running. The new directory does not belong to that bucket: serve it without --bucket, or upload it to a new prefix with oncelog bucket init --from.

The restored store lacks everything that happened after the backup. Newer records are missing, so have webhook senders redeliver them. Records that you erased since then have come back, so erase them again with oncelog erase. All pushes are paused until you run oncelog push resume. Producers that have sent more since then are told where to continue.

Run this as the user of the server, or as root if DIR exists and belongs to that user.

Exit codes: 0 restored; 1 failed; 2 bad flags; 3 the backup is damaged, with one line for each problem, or the bucket has a gap or damage; 4 a server is using the directory to restore from; 5 there is no store at the prefix.`
}

func (c *restoreCmd) Run(ctx context.Context, std *stdio) error {
	if c.inBucket() {
		return c.fromBucket(ctx, std)
	}
	var from restoreSource
	defer from.close()
	if err := from.open(std, c.File); err != nil {
		return err
	}
	dir, err := host.AsOwner(c.Dir)
	if err != nil {
		return err
	}
	bar := newProgress(std, "restoring", 0)
	report, err := importer.Restore(ctx, dir, from.store, bolt.RestoreOptions{SHA256: from.sha256, Journal: from.journal, Damaged: c.Damaged, Progress: bar.set})
	bar.end()
	if err != nil {
		err = fmt.Errorf("restore %s: %w", c.File, err)
		if errors.Is(err, bolt.ErrDamaged) {
			err = &exitError{exitDamaged, err}
		}
		return err
	}
	if err := writeReport(std, "text", report); err != nil {
		return err
	}
	if n := len(report.Problems); n > 0 && !c.Damaged {
		return &exitError{exitDamaged, fmt.Errorf("%s: %s found, nothing was restored; --damaged restores the rest", c.File, counted(n, "problem", "problems"))}
	}
	if err := from.copySecrets(std, dir); err != nil {
		return err
	}
	return c.done(std, dir)
}

// done reports the result, and what is left to do.
func (c *restoreCmd) done(std *stdio, dir string) error {
	_, err := fmt.Fprintf(std.err, "oncelog: restored to %s\n", c.Dir)
	if err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, access.FileName)); err != nil {
		fmt.Fprintf(std.err, "oncelog: a backup has no access tokens: if the old server had tokens, copy its %s to %s before you start the new server, and give the file the same owner as the directory\n", access.FileName, c.Dir)
	}
	return remindAfterRestore(std, true)
}

// remindAfterRestore names what is left to do. wentBack says that the restored store may lack later changes.
func remindAfterRestore(std *stdio, wentBack bool) error {
	if wentBack {
		fmt.Fprintln(std.err, "oncelog: records that were erased after this copy was made have come back; erase them again with oncelog erase")
	} else { // the servers may still be running, and erase records that this copy keeps
		fmt.Fprintln(std.err, "oncelog: later erasures do not reach this copy; if you go on with it, repeat them with oncelog erase")
	}
	_, err := fmt.Fprintln(std.err, "oncelog: all pushes are paused until you run oncelog push resume; the steps after a restore are at "+manualURL+"recovery.md")
	return err
}
