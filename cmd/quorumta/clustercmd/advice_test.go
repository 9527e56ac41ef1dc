package clustercmd

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestRestartAdviceNamesEachNodesKeys(t *testing.T) {
	for pending, want := range map[string]string{
		"user data,,":                   "restart the node to apply changes to user data",
		"user data,user data,user data": "restart a, b, c one at a time to apply changes to user data",
		"user data,user,user":           "restart a, b, c one at a time: a to apply changes to user data; b, c to apply changes to user",
	} {
		status := &api.Status{}
		for i, keys := range strings.Split(pending, ",") {
			n := api.Node{Name: "abc"[i : i+1],
				Configuration: &api.Configuration{Restart: strings.Fields(keys)}}
			status.Nodes = append(status.Nodes, n)
		}
		if got := restartAdvice(status, []string{"user", "data"}); got != want {
			t.Errorf("restartAdvice(%s) = %q, want %q", pending, got, want)
		}
	}
}

func TestJoinAdviceNamesRunningMember(t *testing.T) {
	status := &api.Status{Nodes: []api.Node{
		{Address: "10.0.0.1:7900"},
		{Address: "10.0.0.2:7900", Alive: true, Witness: true},
		{Address: "[2001:db8::3]:7900", Alive: true},
	}}
	if got, want := joinAdvice(status), "run quorumta init --join '[2001:db8::3]:7900' and enter it"; got != want {
		t.Errorf("joinAdvice() = %q, want %q", got, want)
	}
}
