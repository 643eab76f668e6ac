package producer_test

import "testing"

func TestNewStoresIssueRandomIDs(t *testing.T) {
	ctx, p := streamProducer(t)
	if id, err := p.Client().AllocateProducer(ctx); err != nil || id.PID < 1<<20 {
		t.Errorf("AllocateProducer = %+v, %v, want an ID of at least 2^20", id, err)
	}

	ctx, p = streamProducer(t)
	if id, err := p.Client().ClaimProducer(ctx, "importer"); err != nil || id.PID < 1<<20 {
		t.Errorf("ClaimProducer = %+v, %v, want an ID of at least 2^20", id, err)
	}
}
