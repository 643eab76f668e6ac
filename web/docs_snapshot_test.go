package web_test

import (
	"net/http"
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestDocsUseTheSnapshotThatTheyHaveTaken(t *testing.T) {
	testrun.Long(t)
	p := openDocs(t)
	p.open()
	tryOut := func(operations ...string) {
		for _, operation := range operations {
			response := p.tryOut(operation)
			response.check(t, operation)
		}
	}

	tryOut("appendOneRecord", "takeSnapshots", "verifySnapshot", "deleteSnapshot")

	// The forms have been open, and must follow a new snapshot.
	topic := eval[string](p, `document.querySelector("#topic").textContent`)
	p.send(http.MethodPost, "/topics/"+topic+"/records", "1", http.Header{})
	tryOut("takeSnapshots", "verifySnapshot")

	p.open()
	tryOut("describeSnapshot")
}
