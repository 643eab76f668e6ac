package replica

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/klauspost/compress/s2"

	"github.com/oncelog/oncelog/store/bolt"
)

var someGroups = []bolt.Group{
	{Number: 7, Payload: []byte("seven")},
	{Number: 8, Payload: bytes.Repeat([]byte("eight"), 99)},
}

func TestObjectRoundTrip(t *testing.T) {
	t.Parallel()
	long := writerIdentity{strings.Repeat("d", 999), strings.Repeat("é", 999)}
	fence, bare := newFirstLogObject(strings.Repeat("s", maxStringBytes), long)
	if len(bare) > maxEmptyObjectBytes {
		t.Errorf("a fence has %d bytes, want at most %d, or cleanup takes it for data", len(bare), maxEmptyObjectBytes)
	}

	fence.Time += 1e18 // its writer's clock was ahead
	made, content := fence.buildNextLogObject(kindData, writerIdentity{"directory", "name"}, someGroups)
	o, err := parseLogObject(1, content)
	check(t, err)
	groups, err := o.decodeCommitGroups()
	if err != nil || !reflect.DeepEqual(groups, someGroups) {
		t.Errorf("decodeCommitGroups = %v, %v; want %v", groups, err, someGroups)
	}
	o.compressedGroups = nil
	if !reflect.DeepEqual(o, made) {
		t.Errorf("parsed %+v, want %+v", o, made)
	}
	if o.Time != fence.Time {
		t.Errorf("the object has the time %d, want that of its predecessor, %d", o.Time, fence.Time)
	}

	_, err = parseLogObject(2, content)
	wantErr(t, err, ErrDamaged)

	for i := range content {
		changed := bytes.Clone(content)
		changed[i] ^= 4
		for _, b := range [][]byte{changed, content[:i]} {
			_, err := parseLogObject(1, b)
			wantErr(t, err, ErrDamaged)
		}
	}
}

func TestObjectsKeepLargeNumbers(t *testing.T) {
	t.Parallel()
	previous, _ := newFirstLogObject("store", writerIdentity{})
	previous.Slot, previous.LogSize = 1<<33, 1<<34
	want := []bolt.Group{{Number: 1 << 35, Payload: []byte("group")}}
	written, content := previous.buildNextLogObject(kindData, writerIdentity{}, want)

	read, err := parseLogObject(1<<33+1, content)
	check(t, err)
	got, err := read.decodeCommitGroups()
	if err != nil || !reflect.DeepEqual(got, want) || read.logObjectHeader != written.logObjectHeader {
		t.Errorf("read %+v with the groups %v, %v; want %+v with %v", read, got, err, written, want)
	}
}

func FuzzParse(f *testing.F) {
	fence, _ := newFirstLogObject("store", writerIdentity{})
	for k, groups := range map[logObjectKind][]bolt.Group{kindData: someGroups, kindClosed: nil, kindFence: nil} {
		_, content := fence.buildNextLogObject(k, writerIdentity{"directory", "name"}, groups)
		f.Add(content[:len(content)-sha256.Size])
	}

	f.Fuzz(func(t *testing.T, body []byte) {
		sum := sha256.Sum256(body)
		o, err := parseLogObject(1, append(bytes.Clone(body), sum[:]...))
		var groups []bolt.Group
		if err == nil {
			if n, _ := s2.DecodedLen(o.compressedGroups); n > 1<<20 && n <= maxGroupBytes {
				t.Skip("allowed, but too slow")
			}
			groups, err = o.decodeCommitGroups()
		}
		if err != nil {
			if !errors.Is(err, ErrDamaged) && !errors.Is(err, bolt.ErrNewer) {
				t.Fatalf("got %v, want ErrDamaged or ErrNewer", err)
			}
			return
		}

		_, content := o.buildNextLogObject(kindData, o.author, groups)
		again, err := parseLogObject(2, content)
		check(t, err)
		if same, err := again.decodeCommitGroups(); err != nil || !reflect.DeepEqual(same, groups) {
			t.Fatalf("a round trip gave %v, %v; want %v", same, err, groups)
		}
	})
}
