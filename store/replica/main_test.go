package replica

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/bolt"
	"github.com/oncelog/oncelog/store/storetest"
	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestMain(m *testing.M) {
	storetest.InMemory()
	// Each case of a property test makes a bucket and loads a base. The command line can ask for more.
	testrun.Default("rapid.checks", testrun.Size(3, 20))
	if err := packOnce(context.Background()); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// packOnce packs a record and reads it. All stores share an encoder and a decoder, which are created at their first use
// and contain channels. If a test on a simulated clock created them, no other test could use them.
func packOnce(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "oncelog-pack-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	s, err := bolt.Open(dir, bolt.Options{DiskReserve: -1})
	if err != nil {
		return err
	}

	_, errTopic := s.CreateTopic(ctx, events.Topic, 1, store.DefaultConfig())
	_, errAppend := storetest.Append(ctx, s, "", store.Append{
		Partition: events, Batch: storetest.Texts(strings.Repeat("x", 1<<19)),
	})
	errTidy := s.Tidy(ctx)
	errClose := s.Close()
	_, errCheck := bolt.Check(dir, nil) // a read would find the new pack in the cache, and need no decoder
	return errors.Join(errTopic, errAppend, errTidy, errClose, errCheck)
}
