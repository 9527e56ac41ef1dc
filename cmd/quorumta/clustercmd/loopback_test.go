package clustercmd

import (
	"strings"
	"testing"

	"quorumta/admin/api"
)

func TestJoinTokenWarnsAboutLoopback(t *testing.T) {
	for address, want := range map[string]bool{
		"127.0.0.1:7900": true, "[::1]:7900": true, "localhost:7900": true, "10.0.0.1:7900": false, "mx.corp.example:7900": false,
	} {
		var out strings.Builder
		warnAboutLoopback(&out, []api.Node{{Name: "n1", Address: address}})
		if strings.Contains(out.String(), "cluster.members") != want {
			t.Errorf("the warning for %s is %q", address, out.String())
		}
	}
}
