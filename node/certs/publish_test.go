package certs

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"quorumta/cluster/health"
)

// A member that has just started gets every challenge, and one that hangs costs the order a single timeout.
func TestChallengesReachEveryResponsiveMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := []health.NodeStatus{{Name: "running", Alive: true}, {Name: "starting"}, {Name: "hung", Alive: true}}
		calls := map[string]*int{"running": new(int), "starting": new(int), "hung": new(int)}
		call := func(ctx context.Context, node, _ string, _ []byte) ([]byte, error) {
			*calls[node]++
			if node == "hung" {
				<-ctx.Done()
			}
			return []byte("{}"), ctx.Err()
		}
		challenges := []challenge{{Path: "/a"}, {Path: "/b"}, {Path: "/c"}}
		if err := sendChallenges(t.Context(), call, members, challenges, slog.New(slog.DiscardHandler)); err != nil {
			t.Errorf("sendChallenges() = %v, want the order to continue", err)
		}
		for node, want := range map[string]int{"running": 3, "starting": 3, "hung": 1} {
			if *calls[node] != want {
				t.Errorf("the %s member was sent %d challenges, want %d", node, *calls[node], want)
			}
		}
	})
}
