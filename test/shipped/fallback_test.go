package shipped

import (
	"os/exec"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

func TestInitAndCheckHandleTheFallbackQueue(t *testing.T) {
	program := testenv.Binary(t)
	path := initNode(t, program, "--nodes=3", "--trust="+deviceNetwork, "--fallback-queue") + "/quorumta.yaml"
	base := read(t, path)
	for _, test := range []struct{ old, new, want string }{
		{"fallback_queue: trusted", "fallback_queue: ups", "unknown network ups"},
		{"\ncluster:", "\ncluster:\n  zone: a\n  acknowledge: zones", "from nets.trusted once one node has it"},
	} {
		write(t, path, strings.Replace(base, test.old, test.new, 1))
		out, _ := exec.Command(program, "check", "--config", path).CombinedOutput() // the first finding is an error
		if !strings.Contains(string(out), test.want) {
			t.Errorf("%q: check prints %s", test, out)
		}
	}
}
