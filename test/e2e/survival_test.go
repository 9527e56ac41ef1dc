package e2e

import (
	"context"
	"path/filepath"
	"testing"
	"time"
)

// The token server accepts each refresh token only once. The last node has crashed too, so its replica lacks the newest.
func TestSurvivalModeRenewsARefreshToken(t *testing.T) {
	t.Parallel()
	x := startTokenTrial(t, time.Hour)
	last := x.Nodes[0]
	deliver := func() {
		x.send(1, 0)
		waitFor(t, "the delivery", func(context.Context) bool { return len(x.hop.Messages()) >= x.sent })
	}
	countFiles := func(dir string) int {
		files, _ := filepath.Glob(filepath.Join(dataOf(last), dir, "*.json"))
		return len(files)
	}
	deliver()
	waitFor(t, "the copy of the token", func(context.Context) bool { return countFiles("oauth-copies") == 1 })
	for _, n := range x.Nodes {
		n.Kill()
	}
	x.server.Revoke()
	if err := last.Start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, last, "cluster", "survive", "--for", "1h")
	deliver()
	if countFiles("oauth") != 1 {
		t.Fatal("the new refresh token is not on disk")
	}
	restart(t, x.Nodes[1:]...)
	waitFor(t, "the cluster to store the token", func(context.Context) bool { return countFiles("oauth") == 0 })
	if requests, granted := x.server.Requests(); len(requests) != granted {
		t.Errorf("%d of %d requests were granted", granted, len(requests))
	}
}
