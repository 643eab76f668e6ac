package storetest

import (
	"strconv"

	"github.com/oncelog/oncelog/store"
	"github.com/oncelog/oncelog/store/offsets"
)

// doneMostRanges: the engine's limit holds for the result of a commit, and a position at that limit can go on.
func doneMostRanges(e *env) {
	most := int64(store.MaxDoneRanges(e.engine))
	w, dead := e.working(int(2*most+4)), e.topic()
	var odd []offsets.Range
	for i := range most + 1 {
		odd = append(odd, offsets.Range{First: 2*i + 1, Last: 2*i + 1})
	}
	all, last := offsets.Of(odd[:most]...), strconv.FormatInt(odd[most].First, 10)
	e.coded("too many at once", e.positions(w.progress(0, all.String()+","+last)), store.CodeInvalidArgument)
	e.committed(w.progress(0, all.From(most).String()))
	e.committed(w.progress(0, all.Below(most).String()))
	e.coded("one range too many", e.positions(w.progress(0, last)), store.CodeInvalidArgument)
	if e.f.Reopen != nil {
		e.restart(true)
	}
	w.claims(0, all.String())
	if _, err := w.bury(dead, "joins", 2, w.progress(0, "2")); err != nil {
		e.t.Fatal(err)
	}
	e.committed(w.progress(0, last))
	w.stands(0, "1-3,"+all.From(4).String()+","+last, most+2)
}

// doneSeveralLetters: letters that share a unit are stored all or none, and each only once.
func doneSeveralLetters(e *env) {
	w, dead := e.working(10), e.topic()
	if _, err := w.buryAll(dead, "first", w.progress(0, "0,3-4"), 0, 3, 4); err != nil {
		e.t.Fatal(err)
	}
	_, err := w.buryAll(dead, "second", w.progress(0, "2,4,6"), 2, 4, 6)
	e.coded("one of the records has a letter", err, store.CodeOffsetBehind)
	if _, erases := store.As[store.Eraser](e.engine); erases {
		e.erase(w.p, 1, 6)
		for _, next := range []int64{0, 9} {
			_, err = w.buryAll(dead, "third", w.progress(next, "2,6-7"), 2, 6, 7)
			e.coded("one of the records is erased", err, store.CodeConsumerFenced)
		}
	}
	w.stands(0, "0,3-4", 7)
	if headers, err := e.Headers(e.ctx, dead, 0, 100); err != nil || len(headers) != 1 {
		e.t.Errorf("%d batches of letters are stored, %v", len(headers), err)
	}
}
