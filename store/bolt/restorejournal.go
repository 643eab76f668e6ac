package bolt

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/oncelog/oncelog/store/journal"
)

// applyJournal moves the newest changes from the copy of a journal into the file in dir, as a start and a normal stop
// would. It leaves no journal behind.
func applyJournal(ctx context.Context, dir string, files map[string]io.Reader) error {
	for _, name := range journal.Files {
		if from := files[name]; from != nil {
			if err := receive(ctx, filepath.Join(dir, name), from, nil); err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	s, err := open(dir, Options{}, false, (*Store).dropStaleJournal)
	if err != nil {
		return err
	}
	if err = s.failed(); err == nil {
		err = s.absorbJournal()
	}
	if errors.Is(err, journal.ErrDamaged) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return errors.Join(err, s.closeFiles(), removeJournal(dir))
}
