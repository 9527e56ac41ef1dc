package api

import (
	"strings"
	"testing"
)

func TestStopImpactConsidersEncryptionKeys(t *testing.T) {
	for name, c := range map[string]struct{ state, missing, memoryOnly, witness, want string }{
		"all have it":            {state: "needed"},
		"another node has it":    {state: "needed", missing: "n2", memoryOnly: "n1"},
		"the last copy":          {state: "needed", missing: "n2 n3", memoryOnly: "n1", want: "only in its memory"},
		"a witness holds none":   {state: "needed", missing: "n2", memoryOnly: "n1", witness: "n3", want: "only in its memory"},
		"the last that can lead": {state: "needed", missing: "n2 n3", want: "lack an encryption key"},
		"no node has it":         {state: "needed", missing: "n1 n2 n3"},
		"only logs use it":       {state: "logged", missing: "n2 n3", memoryOnly: "n1"},
	} {
		key := EncryptionKey{State: c.state, Missing: strings.Fields(c.missing), MemoryOnly: strings.Fields(c.memoryOnly)}
		s := Status{Shards: []Shard{{ID: 1}}, Encryption: &Encryption{Keys: []EncryptionKey{key}}}
		for _, node := range []string{"n1", "n2", "n3"} {
			s.Nodes = append(s.Nodes, Node{Name: node, Alive: true, Witness: node == c.witness})
			s.Shards[0].Replicas = append(s.Shards[0].Replicas, Replica{Node: node, Voter: true})
		}
		if got := s.StopImpact("n1"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: StopImpact() = %q, want %q", name, got, c.want)
		}
	}
}
