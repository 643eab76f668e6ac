package status

import (
	"strings"
	"time"

	"github.com/oncelog/oncelog/openapi"
)

// WatchReplacedFiles returns a Part that raises a finding while the server reads outdated copies of its TLS
// files. replaced returns the paths of those files.
func WatchReplacedFiles(replaced func() []string) Part {
	return Part{Findings: func(time.Time) []openapi.Finding {
		paths := replaced()
		if len(paths) == 0 {
			return nil
		}

		return []openapi.Finding{{
			Level: LevelAttention,
			Code:  CodeFileReplaced,
			Sentence: "The server still reads the old contents of " + strings.Join(paths, " and ") +
				", so new certificates are not loaded, and removed authorities are still trusted.",
			Advice: "A mount of a single file does not follow when that file is replaced. " +
				"Restart the container now to load the new file, and mount the file's folder from then on. " +
				"In Kubernetes, do not use subPath.",
		}}
	}}
}
