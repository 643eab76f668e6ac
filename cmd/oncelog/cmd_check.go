package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/host"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/bolt/importer"
)

// dataDirArg is the positional argument that names the data directory of a stopped server.
type dataDirArg struct {
	Data string `arg:"" optional:"" name:"dir" env:"ONCELOG_DATA" default:"./oncelog-data" help:"The data directory. Default ${default}."`
}

type checkCmd struct {
	dataDirArg
	outputFlags
}

func (checkCmd) Help() string {
	return `Reads the whole store without changing it, and checks the pages of the database file and the checksums of the records. The command also checks that no offset or sequence number is missing, that the producer snapshots match the log, and that every erased record has been removed from the file or is scheduled for removal.

Stop the server first, or check a copy of its data directory. To check a running server, use oncelog verify, which checks the records but not the structure of the database file.

Exit codes: 0 no problems; 1 the check could not run; 2 bad flags; 3 damaged, with one line printed per problem; 4 in use by a server; 5 there is no store in the directory.`
}

func (c *checkCmd) Run(std *stdio) error {
	bar := newByteProgressBar(std, "checking", 0)
	report, err := bolt.Check(c.Data, bar.set)
	bar.finish()
	if err != nil {
		return attachDataDirExitCode(fmt.Errorf("check %s: %w", c.Data, importer.Explain(c.Data, err)))
	}

	if err := writeCheckReport(std, c.Output, report); err != nil {
		return err
	}
	return errorIfProblemsFound(c.Data+": ", len(report.Problems))
}

// errorIfProblemsFound returns an error with the exit code for corrupt data if a check found n > 0 problems,
// and nil otherwise. The message begins with prefix.
func errorIfProblemsFound(prefix string, n int) error {
	if n == 0 {
		return nil
	}
	return &exitError{exitDamaged, fmt.Errorf("%s%s found", prefix, pluralize(n, "problem", "problems"))}
}

// attachDataDirExitCode attaches a specific exit code to errors that report a data directory that is in use or
// missing.
func attachDataDirExitCode(err error) error {
	switch {
	case errors.Is(err, bolt.ErrInUse):
		return &exitError{exitInUse, err}
	case errors.Is(err, fs.ErrNotExist):
		return &exitError{exitMissing, err}
	}
	return err
}

// integrityCheckReport is the JSON output of "oncelog check".
type integrityCheckReport struct {
	Problems   []string `json:"problems"`
	Topics     int64    `json:"topics"`
	Partitions int64    `json:"partitions"`
	Segments   int64    `json:"segments"`
	Batches    int64    `json:"batches"`
	Records    int64    `json:"records"`
	Snapshots  int64    `json:"snapshots"`
	Notes      []string `json:"notes,omitempty"`
}

func writeCheckReport(std *stdio, format string, r *bolt.Report) error {
	if format == outputJSON {
		out := integrityCheckReport{
			Problems:   r.Problems,
			Topics:     r.Topics,
			Partitions: r.Partitions,
			Segments:   r.Segments,
			Batches:    r.Batches,
			Records:    r.Records,
			Snapshots:  r.Snapshots,
			Notes:      r.Notes,
		}
		if out.Problems == nil {
			out.Problems = []string{}
		}
		return writeJSON(std.out, out)
	}

	for _, p := range slices.Concat(r.Problems, r.Notes) {
		if _, err := fmt.Fprintln(std.out, p); err != nil {
			return err
		}
	}

	_, err := fmt.Fprintf(std.out, "%s, %s, %s, %s, %s, %s: %s\n",
		pluralize(r.Topics, "topic", "topics"), pluralize(r.Partitions, "partition", "partitions"),
		pluralize(r.Segments, "segment", "segments"), pluralize(r.Batches, "batch", "batches"),
		pluralize(r.Records, "record", "records"), pluralize(r.Snapshots, "snapshot", "snapshots"),
		formatProblemCount(len(r.Problems)))
	return err
}

func formatProblemCount(problems int) string {
	if problems == 0 {
		return "no problems"
	}
	return pluralize(problems, "problem", "problems")
}

type compactCmd struct {
	dataDirArg
}

func (compactCmd) Help() string {
	return `Writes a compacted copy next to the database file, verifies the copy, and then replaces the original with it. Stop the server first, and make sure that the disk has space for both files.

A running server returns free pages to the file system where it can, but it never reduces the length of the database file. To remove deleted records and free their disk space without stopping the server, use oncelog tidy.

Exit codes: 0 success; 1 failure, and the file is unchanged; 2 bad flags; 4 in use by a server; 5 there is no store in the directory.`
}

func (c *compactCmd) Run(ctx context.Context, std *stdio) error {
	path, err := host.AsOwner(c.Data)
	if err != nil {
		return err
	}

	bar := newByteProgressBar(std, "compacting", 0)
	before, after, err := bolt.Compact(ctx, path, bar.set)
	bar.finish()
	if err != nil {
		return attachDataDirExitCode(fmt.Errorf("compact %s: %w", c.Data, importer.Explain(path, err)))
	}

	_, err = fmt.Fprintf(std.out, "%s: %d bytes before, %d after\n", c.Data, before, after)
	return err
}
