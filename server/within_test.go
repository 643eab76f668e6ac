package server_test

import (
	"testing"

	"github.com/oncelog/oncelog/openapi"
)

func TestReadWithinAClaimsTopic(t *testing.T) {
	t.Parallel()
	e := newBoltEnv(t)
	fill := func() {
		e.topic("t")
		for range 3 {
			e.do("POST", "/topics/t/records", "x").is(200)
		}
	}
	fill()
	cursor := as[openapi.ClaimResponse](e.json("POST", "/topics/t/consumers/c/claim", `{"member":"m","limit":1}`).is(200)).Claims[0].Cursor
	const read = "/topics/t/partitions/0/records?"
	for query, first := range map[string]int64{"cursor=": 1, "offset=0&within=": 0, "offset=2&within=": 2} {
		if got := as[openapi.RecordList](e.get(read + query + cursor).is(200)).Records[0].Offset; got != first {
			t.Errorf("%s begins at %d, want %d", query, got, first)
		}
	}
	for _, query := range []string{"within=", "offset=latest&within=", "from=earliest&within=", "offset=0&within=x"} {
		e.get(read + query + cursor).problem("malformed-request")
	}
	e.do("DELETE", "/topics/t", "").is(204)
	fill()
	e.get(read + "offset=2&within=" + cursor).problem("position-lost")
}
