package producer

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestTxCommitCopiesItsOffset(t *testing.T) {
	var tx Tx
	after := int64(7)
	tx.Commit(openapi.TransactionCommit{After: &after})
	after++

	request, _ := tx.buildRequest()
	if got := *request.Commits[0].After; got != 7 {
		t.Errorf("the commit has after = %d, want 7", got)
	}
}
