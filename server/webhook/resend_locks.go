package webhook

import (
	"context"
	"fmt"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/store/fair"
)

// resendLocks is a readers-writer lock for each record of a push, which a resend holds until it has closed the record's
// dead letter. A resend with IfOpen holds it exclusively, and the others share it. So a dead letter never counts as
// open while another resend on this server is delivering its record.
type resendLocks struct{ gate *fair.Gate }

func newResendLocks() resendLocks {
	return resendLocks{fair.NewGate(fair.Limits{Each: exclusiveWeight})}
}

func (l resendLocks) lock(
	ctx context.Context, topic, consumer string, in openapi.ResendRequest,
) (unlock func(), _ error) {
	weight := int64(1)
	if in.IfOpen {
		weight = exclusiveWeight
	}

	pass, err := l.gate.EnterLane(ctx, topic, fmt.Sprintf("%s/%d/%d", consumer, in.Partition, in.Offset), weight)
	return pass.Leave, err
}
