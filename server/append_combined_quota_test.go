package server_test

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/oncelog/oncelog/server/access"
	"github.com/oncelog/oncelog/store/batch"
	"github.com/oncelog/oncelog/store/memory"
)

func TestAppendsChargeBinaryBatchesByTheirDecodedSize(t *testing.T) {
	t.Parallel()
	const kB = 1000
	value := strings.Repeat("x", 150*kB)
	encoded := base64.StdEncoding.EncodeToString([]byte(encodeBatch(batch.Record{Value: []byte(value)})))
	binary := `"batchBase64":"` + encoded + `"`
	escaped := `"batchBase64":"` + strings.ReplaceAll(encoded, "eHh4", `\u0065Hh4`) + `"`

	// Each request has a binary batch of 150 kB, which takes 200 kB in base64, and a second item.
	for name, c := range map[string]struct {
		second       string
		baseSeq      int
		isCompressed bool
		status       int
		wantKB       int
	}{
		"stored":            {second: binary, status: 200, wantKB: 300},
		"compressed":        {second: binary, isCompressed: true, status: 200, wantKB: 300},
		"refused":           {second: binary, baseSeq: 1, status: 409, wantKB: 300},
		"beside JSON":       {second: `"records":[{"valueText":"` + value + `"}]`, status: 200, wantKB: 300},
		"with white space":  {second: binary + strings.Repeat(" ", 100*kB), status: 200, wantKB: 400},
		"with JSON escapes": {second: escaped, status: 200, wantKB: 300 + (len(escaped)-len(binary))/kB},
		"malformed":         {second: binary + `,"records":7`, status: 400, wantKB: 400},
	} {
		t.Run(name, func(t *testing.T) {
			start := time.Now()
			l := newAuthEnvWithStore(t, memory.Open(memory.Options{}), access.Options{Now: func() time.Time { return start }})
			l.doJSON("PUT", "/topics/t", `{"partitions":2}`, l.root).wantStatus(201)
			token := l.grant(t, access.Grant{Name: "narrow", Scopes: []string{"produce"}, Quota: access.Quota{Bytes: kB}})

			pid := l.newPID(token)
			item := func(partition int, records string) string {
				return fmt.Sprintf(`{"topic":"t","partition":%d,"pid":%d,"epoch":0,"baseSeq":%d,%s}`,
					partition, pid, c.baseSeq, records)
			}
			body, headers := appendsBody(item(0, binary), item(1, c.second)), []string{token}
			if c.isCompressed {
				body, headers = zstdCompressed(t, body), append(headers, "Content-Encoding: zstd")
			}
			l.unchecked().doJSON("POST", "/appends", body, headers...).wantStatus(c.status)

			// The quota recovers by 1 kB in a second. The items' other fields and the response count too.
			next := l.doJSON("POST", "/producers", "", token)
			next.wantProblem("rate-limited")
			if got, _ := strconv.Atoi(next.header.Get("Retry-After")); got < c.wantKB-1 || got > c.wantKB+2 {
				t.Errorf("the request has counted as %d kB, want about %d", got, c.wantKB)
			}
		})
	}
}
