package producer_test

import "testing"

func TestNewStoresIssueRandomIDs(t *testing.T) {
	ctx, p := streamProducer(t)
	if id, err := p.Client().AllocateProducer(ctx); err != nil || id.PID < 1<<20 {
		t.Errorf("without a name: %+v, %v", id, err)
	}
	ctx, p = streamProducer(t)
	if id, err := p.Client().ClaimProducer(ctx, "importer"); err != nil || id.PID < 1<<20 {
		t.Errorf("with a name: %+v, %v", id, err)
	}
}
