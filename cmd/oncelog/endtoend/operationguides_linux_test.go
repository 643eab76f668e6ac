package endtoend

import (
	"testing"

	"github.com/oncelog/oncelog/store/storetest/testrun"
)

func TestGuidesToOperationAndBackup(t *testing.T) {
	testrun.Long(t)
	t.Parallel()
	g, w := newServerProcess(t), newWalkthrough(t, "operation")
	w.talkTo(g)
	w.run("oncelog topic create payments && echo 1 | oncelog produce payments")
	workerGets(t, g, "1")
	w.follow("In a terminal")
	w.page = "backup"
	for _, heading := range []string{"Make one", "Restore it", "Check the data"} {
		w.follow(heading)
	}
}

func TestMinIOGuideToTheBucket(t *testing.T) {
	w := bucketWalkthrough(newPrefix(t), "bucket")
	w.follow("Set it up")
	w.real = append(w.real, "127.0.0.1:8081", ownAddress(t))
	w.page = "failover"
	w.follow("A standby")
	w.page = "bucket"
	w.atThisMoment()
	w.follow("Go back in time")
}
