package rollout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/config/strict"
	"quorumta/node/reload"
)

// gatedNode implements Validator with the real validation.
type gatedNode struct {
	*reload.Validator
	n *fakeNode
}

func (g gatedNode) Load(_ context.Context, text []byte) error {
	g.n.step()
	err := g.Reload(reload.TriggerPush, text, g.n.install)
	if err == nil {
		g.n.RecordLoaded(g.n.installed.Load().Digest(), nil)
	}
	return err
}

// buildMinimal is a reload.Options.Build for configurations that are too small for a real node.
func buildMinimal(text []byte, path string, o config.Options) (*config.File, reload.Findings, error) {
	f, err := config.Decode(text, path, o)
	if err != nil {
		return nil, reload.Findings{}, err
	}
	if f.Node == "" {
		err = errors.New("the node has no name")
	}
	for _, l := range f.Lookups {
		_, failure := os.ReadFile(l.File)
		err = errors.Join(err, failure)
	}
	var found reload.Findings
	if key, _ := os.ReadFile(f.TLS.Key); len(key) > 0 {
		found.Fatal = strict.ConfigErrors{{Message: "the key is invalid"}}
	}
	return f, found, err
}

// ownText is nodeText with the settings that a gate needs, if the node has one.
func (n *fakeNode) ownText() string {
	if !n.c.gated {
		return nodeText(n.name)
	}
	return nodeText(n.name) + "data: .\ntls: {key: mx.key}\n"
}

func (n *fakeNode) newGate() *reload.Validator {
	return reload.NewValidator(reload.Options{
		Path: n.file, Build: buildMinimal, BeforeTrial: func(text []byte) ([]byte, error) { return LastConfirmedIfOnTrial(n.file, text) },
	})
}

// install records that the node runs f.
func (n *fakeNode) install(f *config.File) error {
	n.expectNeeds(f, f.Limits.ReceivedHeaders)
	n.installed.Store(f)
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.loaded = append(n.loaded, f.Limits.ReceivedHeaders)
	return nil
}

func (n *fakeNode) path(name string) string { return filepath.Join(filepath.Dir(n.file), name) }

// damageMark is part of every invalid text that a scenario writes.
const damageMark = "damaged"

// isDamaged reports whether a file of n is in one of the states that damage leaves.
func (n *fakeNode) isDamaged(name string) bool {
	text, err := os.ReadFile(n.path(name))
	return n.c.gated && (name == "aliases" || name == store.MainFile) && (err != nil || len(text) == 0 || strings.Contains(string(text), damageMark))
}

// disturb sometimes damages or repairs a node's files, and sometimes restarts a node.
func (s *scenario) disturb() {
	if !s.gated {
		return
	}
	n := s.nodes[s.random.IntN(len(s.nodes))]
	if !n.isUp() || !s.hasQuorum() {
		return
	}
	switch s.random.IntN(8) {
	case 0, 1:
		s.damage(n, store.MainFile)
	case 2, 3:
		s.damage(n, "aliases")
	case 4:
		s.breakKey(n)
	case 5:
		s.discard(n)
	}
	if s.random.IntN(2) == 0 {
		n.crash()
		s.restart(n)
	}
	s.settle()
	s.check()
}

// damage makes a file invalid, empty or unreadable.
func (s *scenario) damage(n *fakeNode, name string) {
	path := n.path(name)
	good, _ := os.ReadFile(path)
	if n.isDamaged(name) || (name == "aliases" && filesOf(s.model.current()) == nil) {
		return
	}
	s.settle() // the node accepts earlier edits
	texts := []string{"", string(good) + damageMark + ": 1\n", string(good) + "[" + damageMark, strings.Replace(string(good), "zone:", damageMark+":", 1)}
	if name == "aliases" {
		texts = []string{"", "<!DOCTYPE html>\n" + damageMark + " page\n", `"` + damageMark + "\n"}
		s.lastGood[n] = string(good)
	}
	k := s.random.IntN(len(texts) + 1)
	s.steps = append(s.steps, fmt.Sprint("damage ", name, " on ", n.name, " in way ", k))
	s.edits = slices.DeleteFunc(s.edits, func(e edit) bool { return e.node == n && e.file == name })
	if k == len(texts) { // not even root can read a link to itself
		s.expect(errors.Join(os.Remove(path), os.Symlink(name, path)), true)
		return
	}
	s.expect(os.WriteFile(path, []byte(texts[k]), 0o600), true)
}

// breakKey checks that a node announces that it would not start with an invalid key of its own.
func (s *scenario) breakKey(n *fakeNode) {
	s.steps = append(s.steps, "break the key of "+n.name)
	s.expect(os.WriteFile(n.path("mx.key"), []byte(damageMark), 0o600), true)
	s.expect(s.statusOf(n).StartError, false)
	_, err := n.newGate().Select()
	s.expect(err, false)
	s.expect(os.Remove(n.path("mx.key")), true)
}

// discard sets aside the edits of a node with damaged files, while it is running or down.
func (s *scenario) discard(n *fakeNode) {
	if len(s.statusOf(n).Rejected) == 0 {
		return
	}
	s.steps = append(s.steps, "discard on "+n.name)
	if s.random.IntN(2) == 0 {
		_, err := n.Push(s.t.Context(), api.PushRequest{Discard: true})
		s.expect(err, true)
	} else {
		n.crash()
		_, err := store.OpenWorkingCopy(n.file, store.NewFileSets(config.PushedFilesDir(n.file))).DiscardOffline()
		s.expect(err, true)
		s.restart(n)
	}
	if left := s.statusOf(n).Rejected; len(left) > 0 {
		s.t.Fatalf("%s still rejects %+v after %q", n.name, left, s.steps)
	}
}

// statusOf returns the status of a node's gate once it is current.
func (s *scenario) statusOf(n *fakeNode) reload.Status {
	s.settle()
	for n.gate.Status().Unchecked {
		s.settle()
	}
	return n.gate.Status()
}

// checkDamage checks that n reports exactly its damaged files, and uses a table as it was before the damage.
func (s *scenario) checkDamage(n *fakeNode) {
	status := s.statusOf(n)
	if _, err := os.Lstat(n.file); err == nil {
		s.expect(status.StartError, true)
	}
	for _, name := range []string{store.MainFile, "aliases"} {
		damaged := n.isDamaged(name) && (name != "aliases" || filesOf(s.model.current()) != nil)
		if reported := slices.ContainsFunc(status.Rejected, func(x reload.Rejection) bool { return x.Path == n.path(name) }); reported != damaged {
			s.t.Fatalf("%s on %s: damaged = %v, but the node reports %+v after %q", name, n.name, damaged, status, s.steps)
		}
		if !damaged || name != "aliases" {
			continue
		}
		if used, _ := os.ReadFile(n.installed.Load().Lookups[0].File); string(used) != s.lastGood[n] {
			s.t.Fatalf("%s uses the table %q, want %q after %q", n.name, used, s.lastGood[n], s.steps)
		}
	}
}
