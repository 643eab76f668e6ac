//go:build ignore

// Command script is an example and smoke test for the generated Go SDK that docs/sdks.md describes. Run it in
// the SDK's folder:
//
//	go run script.go URL TOPIC TOKEN
package main

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"

	sdk "github.com/GIT_USER_ID/GIT_REPO_ID"
)

func main() {
	url, topic, token := os.Args[1], os.Args[2], os.Args[3]
	config := sdk.NewConfiguration()
	config.Servers = sdk.ServerConfigurations{{URL: url}}
	config.AddDefaultHeader("Prefer", "random-id")
	client := sdk.NewAPIClient(config)
	ctx := context.Background()

	refused := mustFailWithProblem(client.TopicsAPI.PutTopic(ctx, topic).Execute())
	expect("the code without a token", refused.Code, "unauthenticated")

	ctx = context.WithValue(ctx, sdk.ContextAccessToken, token)
	mustSucceed(client.TopicsAPI.PutTopic(ctx, topic).Execute())

	// This number does not fit into a float64. It is sent as text and read as base64, because the SDK would
	// round it when decoding a JSON value.
	const exact = `{"id":9007199254740993}`
	producer := mustSucceed(client.ProducersAPI.AllocateProducer(ctx).Execute())
	batch := sdk.NewAppendRequest([]sdk.AppendRecord{{
		ValueText:   sdk.PtrString(exact),
		ContentType: sdk.PtrString("application/json"),
	}})
	batch.SetPid(producer.Pid)
	batch.SetEpoch(producer.Epoch)
	batch.SetBaseSeq(0)

	send := client.RecordsAPI.AppendBatch(ctx, topic, 0)
	expect("duplicate", mustSucceed(send.AppendRequest(*batch).Execute()).Duplicate, false)
	expect("duplicate", mustSucceed(send.AppendRequest(*batch).Execute()).Duplicate, true)

	batch.SetBaseSeq(5)
	gap := mustFailWithProblem(send.AppendRequest(*batch).Execute())
	expect("the gap's code", gap.Code, "out-of-order-sequence")
	expect("expectedSeq", gap.GetExpectedSeq(), 1)

	stored := mustSucceed(client.RecordsAPI.ReadTopic(ctx, topic).Values("base64").Execute()).Records
	expect("the number of records", len(stored), 1)
	expect("the value", stored[0].GetValueBase64(), base64.StdEncoding.EncodeToString([]byte(exact)))
	claim := sdk.ClaimRequest{Member: "worker"}
	claims := mustSucceed(client.ConsumersAPI.ClaimPartitions(ctx, topic, "billing").ClaimRequest(claim).Execute())
	expect("the claim's nextOffset", claims.Claims[0].NextOffset, 1)

	wholeTopic := sdk.SnapshotRequest{Topic: &topic}
	snapshot := mustSucceed(client.SnapshotsAPI.TakeSnapshots(ctx).SnapshotRequest(wholeTopic).Execute()).Items[0]
	verified := mustSucceed(client.SnapshotsAPI.VerifySnapshot(ctx, topic, 0, snapshot.Offset).Execute())
	expect("match", verified.Match, true)
	fmt.Println("go: all steps done")
}

func expect[T comparable](what string, got, want T) {
	if got != want {
		log.Panicf("%s is %v, not %v", what, got, want)
	}
}

// mustSucceed returns the result of an SDK call, and panics if the call failed.
func mustSucceed[T any](result T, _ *http.Response, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return result
}

// mustFailWithProblem returns the error response (problem document) of an SDK call that the server is expected
// to reject. It panics if there is none.
func mustFailWithProblem(_ any, _ *http.Response, err error) sdk.Problem {
	var refused *sdk.GenericOpenAPIError
	if !errors.As(err, &refused) || refused.Model() == nil {
		log.Panicf("a problem was expected, not %v", err)
	}
	return refused.Model().(sdk.Problem)
}
