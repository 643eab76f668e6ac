package producer_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/oncelog/oncelog/openapi"
	"github.com/oncelog/oncelog/producer"
)

func TestTooLargeAfterALostRequestFailsAlone(t *testing.T) {
	for code, refusal := range map[producer.Code]fate{
		producer.CodeTooLarge:      {code: producer.CodeTooLarge},
		producer.CodeForeignAnswer: {status: http.StatusRequestEntityTooLarge},
	} {
		inWorld(t, func(t *testing.T, w *world) {
			w.decide(func(r request) fate {
				switch {
				case r.Op != "append" || r.BaseSeq != 0 || r.Epoch != 0:
					return fate{}
				case r.Try == 1:
					return fate{lose: true}
				}
				return refusal
			})
			p := w.producer()
			fs := sendAll(p, 0, 4)
			wantFailure(t, fs[0], code, openapi.Unknown)
			wantOffsets(t, fs[1:], 0)
			closeProducer(t, p)
			w.wantLog(0, "r1", "r2", "r3")
		})
	}
}

func TestCloseTopicReportsARecordThatWasNotTaken(t *testing.T) {
	ctx, p := streamProducer(t)
	p.Send(ctx, producer.Record{Topic: "chat.1", Value: []byte("Hello")})
	p.Send(ctx, producer.Record{Topic: "chat.1", Value: []byte("{"), ValueFormat: producer.FormatJSON})
	if err := p.CloseTopic(ctx, "chat.1"); !errors.Is(err, producer.CodeInvalidArgument) {
		t.Errorf("the first call: %v", err)
	}
	if err := p.CloseTopic(ctx, "chat.1"); err != nil {
		t.Errorf("the second call: %v", err)
	}
}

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
