package producer

import (
	"context"
	"fmt"
	"net/http"
)

// BackupProgress returns how many bytes the server has copied for a backup that it is preparing, and an estimate of the
// total. Call it while [Client.Backup] waits for its first byte. Both numbers are 0 if no copy is in progress, or if
// the server does not report it.
func (c *Client) BackupProgress(ctx context.Context) (done, total int64, err error) {
	r := apiRequest{method: http.MethodHead, path: escapedPath("backup"), header: http.Header{"Prefer": {"progress"}}}
	response, err := c.do(ctx, r, nil)
	if err != nil {
		return 0, 0, err
	}

	text := response.header.Get("Backup-Progress")
	if text == "" {
		return 0, 0, nil
	}
	if _, err := fmt.Sscanf(text, "%d/%d", &done, &total); err != nil {
		return 0, 0, r.annotateRequestError(ctx, Error{
			Code:   CodeForeignAnswer,
			Status: response.status,
			Err:    err,
			Detail: "the header Backup-Progress cannot be read",
		})
	}
	return done, total, nil
}
