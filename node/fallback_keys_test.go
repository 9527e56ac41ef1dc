package node

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster/control"
	"quorumta/internal/encryption"
)

// installKeys replaces the key file, and makes all nodes load it.
func (s *deviceSim) installKeys(text string) {
	s.must(os.WriteFile(filepath.Join(s.dir, "keys"), []byte(text), 0o600))
	for _, p := range s.nodes {
		p.reloadKeys(p.startConfig, new(api.ReloadResponse))
	}
}

func TestFallbackMailSurvivesAKeyRotation(t *testing.T) {
	simulateDevices(t, func(s *deviceSim) {
		n1, others := s.nodes["n1"], s.nodes["n2"].cluster
		oldID := others.Map().ActiveKey
		oldKey, err := os.ReadFile(filepath.Join(s.dir, "keys"))
		s.must(err)
		s.loseQuorum()
		s.must(s.send("n1", "before", 1, "held"))
		s.locked(func() { s.failsMark = true })
		s.network.Heal()

		newKey := encryption.GenerateKey()
		s.installKeys(string(oldKey) + "\n" + newKey)
		s.await("the new key", func() bool { return n1.cluster.Map().ActiveKey != oldID })
		time.Sleep(20 * time.Second)
		if !slices.Contains(others.Map().NeededKeys(), oldID) {
			s.t.Error("the cluster does not need the key of the fallback mail")
		}

		// While n1 is unreachable, the others cannot know what it needs the old key for.
		s.loseQuorum()
		s.must(s.send("n1", "after", 15_000, "held"))
		logged := control.Key{ID: oldID, State: control.KeyLogged}
		s.await("the old key to be needed only for logs", func() bool { return slices.Contains(others.Map().Keys, logged) })
		s.network.Heal()
		s.await("n1 to learn that", func() bool { return slices.Contains(n1.cluster.Map().Keys, logged) })
		s.installKeys(newKey)
		if !n1.hasKeyOnlyInMemory() {
			s.t.Fatal("n1 has dropped the key of its fallback mail, or raises no alert")
		}

		s.locked(func() { s.failsMark = false })
		if found := s.violations(); len(found) > 0 {
			s.t.Error(found)
		}
		if n1.hasKeyOnlyInMemory() {
			s.t.Error("n1 still needs the old key after the handover")
		}
	})
}
