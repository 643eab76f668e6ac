package produce

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/oncelog/oncelog/cmd/oncelog/internal/input"
)

func TestImportWithIdempotencyKeysKeepsTheBytesOfItsLines(t *testing.T) {
	t.Parallel()
	var text strings.Builder
	for id := range 50 {
		fmt.Fprintf(&text, `{"id":%d,"customer":"c%d"}`+"\n", id, id%7)
	}

	s := newImportServer(t)
	c := Cmd{IdempotencyKeyFrom: []string{"each:/id"}, KeyFrom: "body:/customer"}

	// Each line overwrites the previous one in the reader's buffer.
	if _, err := s.produce(c, iotest.OneByteReader(strings.NewReader(text.String()))); err != nil {
		t.Fatal(err)
	}
	s.wantValues(text.String())
}

func TestInputIsReadOneChunkAheadOfItsReceiver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errRefused, respond := errors.New("refused"), make(chan struct{})
		received, added := 0, 0
		ahead := &readAhead{onRecord: func(*input.Record) error {
			<-respond
			received++
			return errRefused
		}}

		var err error
		go func() {
			for ; err == nil; err = ahead.add(&input.Record{}) {
				added++
			}
		}()

		synctest.Wait()
		if added != 2*maxChunkLines {
			t.Errorf("%d records were read while the receiver waits, want %d", added, 2*maxChunkLines)
		}

		close(respond)
		synctest.Wait()
		if !errors.Is(err, errRefused) || !errors.Is(ahead.drain(), errRefused) || received != 1 {
			t.Errorf("got %v after %d records, want the first record's error", err, received)
		}
	})
}
