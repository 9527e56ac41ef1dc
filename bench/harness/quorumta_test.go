package harness

import (
	"os"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

func TestClusterHasTheListenerOfAnInstalledNode(t *testing.T) {
	c, err := NewClusterSubject(SubjectEnv{Dir: t.TempDir()}, QuorumtaOptions{Binary: testenv.Binary(t), Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	config, err := os.ReadFile(c.Nodes[0].Config)
	if err != nil || !strings.Contains(string(config), "submission: {from: trusted}") {
		t.Errorf("the listener does not repair mail: %v\n%s", err, config)
	}
}
