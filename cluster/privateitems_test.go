package cluster_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/internal/encryption"
	"quorumta/internal/testenv"
)

// Witnesses and backups get the encoded map. Full nodes compare the same digests as before encryption.
func TestEncodedMapConfirmsNoGuessAtAnItem(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	keys := newKeyFiles()
	inTunedWorld(t, 3, 0, func(name string, o *cluster.Options) { o.Keys = keys[name] }, func(w *world) {
		const label = "digest-of-a-password"
		var plain control.Item
		w.within(time.Minute, "the item is stored", func() bool {
			_ = w.node("n1").StoreItem(w.t.Context(), control.Item{Name: "before", Label: label}, []byte("secret"), 0, 1)
			plain = w.node("n1").Map().NewestItem("before")
			return plain.Number != 0
		})
		expectPrivate := func(node, item string, key encryption.KeyID) {
			w.t.Helper()
			w.within(time.Minute, node+" reads the item "+item, func() bool {
				x := w.node(node).Map().NewestItem(item)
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
			lines = append(lines, encryption.GenerateKey())
			for _, name := range w.names {
				active = keys[name].use(lines...)
			}
			expectPrivate("n2", "before", active)
		}
		for range 2 { // the second call is a retry
			if err := w.node("n1").StoreItem(w.t.Context(), control.Item{Name: "after", Label: label}, []byte("secret"), 0, 1); err != nil {
				w.t.Fatal(err)
			}
		}
		w.kill("n3")
		keys["n3"].use(encryption.GenerateKey())
		w.start("n3")
		expectPrivate("n3", "before", active)
		expectPrivate("n3", "after", active)
	})
}

// A digest stays the same when a backup is restored, also one of format version 11, which did not encrypt digests.
func TestDigestsSurviveRestore(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	const label = "digest-of-a-password"
	keys := newKeyFiles()
	line := encryption.GenerateKey()
	var active encryption.KeyID
	for name := range keys {
		active = keys[name].use(line)
	}
	tune := func(name string, o *cluster.Options) { o.Keys = keys[name] }
	store := func(w *world, x control.Item, content []byte) {
		w.awaitActive(active)
		w.within(time.Minute, "the item is stored", func() bool { return w.node("n1").StoreItem(w.t.Context(), x, content, 0, 1) == nil })
	}
	expectDigest := func(w *world) {
		w.t.Helper()
		for _, name := range w.names {
			w.within(time.Minute, name+" has the digest", func() bool {
				x := w.node(name).Map().NewestItem("item")
				content, _ := w.node(name).Content(w.t.Context(), x)
				return x.Label == label && x.Private != nil && string(content) == "secret"
			})
		}
	}
	backups := map[string][]byte{} // the stored content by encoded item
	backUp := func(w *world, isOld bool) {
		x := w.node("n1").Map().NewestItem("item")
		content, readErr := w.node("n1").StoredContent(w.t.Context(), x)
		if isOld {
			x.Private = nil
		}
		text, err := json.Marshal(x)
		if err := errors.Join(readErr, err); err != nil {
			w.t.Fatal(err)
		}
		backups[string(text)] = content
	}
	inTunedWorld(t, 3, 0, tune, func(w *world) {
		store(w, control.Item{Name: "item", Label: label}, []byte("secret"))
		expectDigest(w)
		backUp(w, true)
		backUp(w, false)
	})
	for text, content := range backups {
		var x control.Item
		if err := json.Unmarshal([]byte(text), &x); err != nil {
			t.Fatal(err)
		}
		inTunedWorld(t, 1, 0, tune, func(w *world) {
			store(w, x, content)
			expectDigest(w)
		})
	}
}
