package cluster_test

import (
	"bytes"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/internal/system/encryption"
	"quorumta/internal/test/testenv"
)

// Witnesses and backups get the encoded map. Full nodes compare the same digests as before encryption.
func TestEncodedMapConfirmsNoGuessAtAnItem(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	keys := newKeyFiles()
	inTunedWorld(t, 3, 0, func(name string, o *cluster.Options) {
		o.Keys = keys[name]
		o.Level = 12
	}, func(w *world) {
		const label = "digest-of-a-password"
		var plain cluster.Item
		w.within(time.Minute, "the item is stored", func() bool {
			_ = w.node("n1").Keep(w.t.Context(), cluster.Item{Name: "before", Label: label}, []byte("secret"), 0, 1)
			plain = w.node("n1").Map().Newest("before")
			return plain.Number != 0
		})
		expectPrivate := func(node, item string, key encryption.KeyID) {
			w.t.Helper()
			w.within(time.Minute, node+" reads the item "+item, func() bool {
				x := w.node(node).Map().Newest(item)
				content, _ := w.node(node).Content(w.t.Context(), x)
				return x.Key == key && x.Label == label && bytes.Equal(x.Hash, plain.Hash) && string(content) == "secret"
			})
			text := string(w.node(node).Map().Encode())
			if strings.Contains(text, label) || strings.Contains(text, base64.StdEncoding.EncodeToString(plain.Hash)) {
				w.t.Errorf("the map of %s discloses a digest: %s", node, text)
			}
		}
		var lines []string
		var active encryption.KeyID
		for range 2 { // turn encryption on, then rotate the key
			lines = append(lines, encryption.Generate())
			for _, name := range w.names {
				active = keys[name].use(lines...)
			}
			expectPrivate("n2", "before", active)
		}
		for range 2 { // the second call is a retry
			if err := w.node("n1").Keep(w.t.Context(), cluster.Item{Name: "after", Label: label}, []byte("secret"), 0, 1); err != nil {
				w.t.Fatal(err)
			}
		}
		w.kill("n3")
		keys["n3"].use(encryption.Generate())
		w.start("n3")
		expectPrivate("n3", "before", active)
		expectPrivate("n3", "after", active)
	})
}
