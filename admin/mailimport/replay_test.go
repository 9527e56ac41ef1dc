package mailimport

import (
	"bytes"
	"crypto/sha256"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"quorumta/cluster/store"
	"quorumta/cluster/store/raftlog"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// source is a store with a replica of shard 1.
type source struct {
	t     *testing.T
	dir   string
	disk  *vfs.MemFS
	store *store.Store
	log   *raftlog.Log
	state *store.State
	index uint64
	// applies is set while new entries are also applied to the state.
	applies bool
	content map[mail.MessageID][]byte
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newSource(t *testing.T) *source {
	s := &source{t: t, dir: t.TempDir(), disk: vfs.NewCrashableMem(), applies: true, content: map[mail.MessageID][]byte{}}
	var err error
	s.store, err = store.Open(store.Options{Dir: s.dir, FS: s.disk, MemoryBytes: 64 << 20, Log: slog.New(slog.DiscardHandler), OnFatal: func(error) {}})
	check(t, err)
	t.Cleanup(func() { check(t, s.store.Close()) })
	s.log, err = s.store.Log(1)
	check(t, err)
	s.state, err = s.store.State(1, "c")
	check(t, err)
	return s
}

func (s *source) append(id mail.MessageID, events ...event.Event) {
	s.index++
	e := event.Entry{Term: 1, Groups: []event.Group{{ID: id, At: noon, Events: events}}}
	check(s.t, s.log.StoreLog(&raft.Log{Index: s.index, Term: 1, Type: raft.LogCommand, Data: event.Encode(e)}))
	if !s.applies {
		return
	}
	u := s.state.Update()
	if r := state.Apply(u, u, s.index, 1, e)[0]; r != state.Applied {
		s.t.Fatalf("entry %d: %v", s.index, r)
	}
	u.Commit(s.index, 1, [32]byte{})
}

func recipients(names ...string) (all []mail.Recipient) {
	for _, name := range names {
		all = append(all, mail.Recipient{Address: mail.Address{Local: name, Domain: "b.example"}})
	}
	return all
}

// accept adds a message with random content. Without names, it has one recipient.
func (s *source) accept(size int, treatments []event.PolicyAction, names ...string) mail.MessageID {
	id := mail.NewMessageID(noon, 1, [5]byte{byte(len(s.content))})
	text := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(len(s.content))}).Read(text)
	s.content[id] = text
	if len(names) == 0 {
		names = []string{"to"}
	}
	a := &event.Accepted{
		ID: id, Size: int64(size), Digest: event.Digest{Sum: sha256.Sum256(text), Algorithm: event.SHA256},
		Envelope:      mail.Envelope{From: mail.Address{Local: "from", Domain: "a.example"}, Recipients: recipients(names...)},
		PolicyActions: treatments, Content: text,
	}
	if size > event.MaxPartBytes {
		for part := range slices.Chunk(text, event.MaxPartBytes) {
			s.append(id, &event.BodyPart{N: a.Parts, Content: part})
			a.Parts++
		}
		a.Content = nil
	}
	s.append(id, a)
	return id
}

func (s *source) deliver(id mail.MessageID, to ...uint32) {
	s.append(id, &event.Claimed{Number: 1, Recipients: to, By: event.Process{Node: "n1", Boot: 1}})
	s.append(id, &event.Delivered{Recipients: to, Attempt: event.Attempt{Number: 1}})
}

// image returns a copy of the store's files, as a crash would leave them.
func (s *source) image() string {
	check(s.t, s.store.FlushState())
	frozen := s.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
	dir := s.t.TempDir()
	_, err := vfs.Clone(frozen, vfs.Default, s.dir, dir)
	check(s.t, err)
	return dir
}

// scan returns the complete messages in a directory, and whether it reported anything else. It fails the test if
// a message has the wrong content.
func (s *source) scan(path string) (found map[mail.MessageID]*message, reported bool) {
	dir, err := openDataDir(path)
	check(s.t, err)
	defer dir.Close()
	found = map[mail.MessageID]*message{}
	for _, shard := range dir.Shards() {
		full := replay(shard, false)
		for _, r := range []*replica{full, replay(shard, true)} {
			for _, id := range r.messageIDs() {
				if found[id] != nil || full.hasCompleted(id) {
					continue
				}
				m, err := r.readMessage(id)
				if err != nil {
					reported = true
					continue
				}
				text := m.accepted.Content
				for n := range m.accepted.Parts {
					part, err := r.part(id, n)
					check(s.t, err)
					text = append(text, part...)
				}
				if found[id] = m; !bytes.Equal(text, s.content[id]) {
					s.t.Errorf("message %s has the wrong content", id)
				}
			}
		}
	}
	return found, reported || len(dir.Problems()) > 0
}

func TestStateAndUnappliedLogAreRead(t *testing.T) {
	s := newSource(t)
	delivered := s.accept(100, nil)
	for _, s.applies = range []bool{true, false} {
		for _, size := range []int{100, 2000, 40_000, 600_000} {
			s.accept(size, nil)
		}
	}
	s.deliver(delivered, 0)
	if found, reported := s.scan(s.image()); len(found) != 8 || found[delivered] != nil || reported {
		t.Errorf("found %v (problems: %v), want all but %s", slices.Sorted(maps.Keys(found)), reported, delivered)
	}
}

func TestWitnessLogThatBeginsWithinAMessage(t *testing.T) {
	s := newSource(t)
	s.applies = false
	s.accept(600_000, nil)
	whole := s.accept(600_000, nil)
	check(t, s.log.DeleteRange(1, 1))
	last := s.accept(100, nil) // syncs the deletion
	if found, reported := s.scan(s.image()); len(found) != 2 || found[whole] == nil || found[last] == nil || !reported {
		t.Errorf("found %v (problems: %v), want %s, %s and a report of the first", slices.Sorted(maps.Keys(found)), reported, whole, last)
	}
}

// Whichever file is damaged, at most the one message in that place is lost, and the loss is reported.
func TestDamageCostsAtMostOneMessage(t *testing.T) {
	s := newSource(t)
	for i := range 20 {
		s.applies = i < 10
		s.accept([]int{3000, 40_000}[i%2], nil)
	}
	image := s.image()
	check(t, fs.WalkDir(os.DirFS(image), ".", func(name string, e fs.DirEntry, err error) error {
		check(t, err)
		// The log's MANIFEST lists the only copy of the unapplied entries.
		if e.IsDir() || strings.HasPrefix(name, "log/MANIFEST") {
			return nil
		}
		text, err := os.ReadFile(filepath.Join(image, name))
		check(t, err)
		used := len(bytes.TrimRight(text, "\x00"))
		if used == 0 {
			return nil
		}
		damaged := slices.Clone(text)
		damaged[used*3/4] ^= 0x55
		check(t, os.WriteFile(filepath.Join(image, name), damaged, 0o600))
		if found, reported := s.scan(image); len(found) < 19 || len(found) == 19 && !reported {
			t.Errorf("%s damaged: found %d of 20 messages (problems: %v)", name, len(found), reported)
		}
		return os.WriteFile(filepath.Join(image, name), text, 0o600)
	}))
}

func TestSetAsideReplicaOutlivesItsShard(t *testing.T) {
	s := newSource(t)
	for _, s.applies = range []bool{true, false} {
		for _, size := range []int{100, 2000, 600_000} {
			s.accept(size, nil)
		}
	}
	aside, err := s.store.SetAside(1, noon)
	check(t, err)
	check(t, s.store.Drop(1))
	image := s.image()
	dir := filepath.Join(image, strings.TrimPrefix(aside, s.dir))
	if found, reported := s.scan(dir); len(found) != 6 || reported {
		t.Errorf("found %d messages (problems: %v), want 6", len(found), reported)
	}
	if dirs, err := Sources(image); err != nil || !slices.Equal(dirs, []string{image, dir}) {
		t.Errorf("Sources() = %v, %v, want the data directory and %s", dirs, err, dir)
	}
}

func TestImportKeepsRecipientsAndHolds(t *testing.T) {
	s := newSource(t)
	id := s.accept(100, []event.PolicyAction{{Recipients: []uint32{2, 3}, Hold: true, Rule: "r"}}, "delivered", "list", "held", "released", "dropped")
	s.append(id, &event.Expanded{Recipient: 1, Children: []event.Child{{Recipient: recipients("member")[0]}, {Recipient: recipients("served")[0]}}})
	s.deliver(id, 0, 6)
	s.append(id, &event.Released{Recipients: []uint32{3}})
	s.append(id, &event.Edited{Drop: []uint32{4}, ExpectedCount: 7})
	s.append(id, &event.Held{By: "lena", Reason: "spam?"})
	found, _ := s.scan(s.image())
	m := found[id]
	var rows state.MemoryRows
	g := event.Group{ID: id, At: noon, Events: slices.Concat([]event.Event{&m.accepted}, m.changes, m.hold)}
	if r := state.Apply(&rows, &rows, 1, 1, event.Entry{Term: 1, Groups: []event.Group{g}})[0]; r != state.Applied {
		t.Fatalf("the events of the import are rejected: %v", r)
	}
	got, _ := state.Load(&rows, id)
	queued := map[string]state.Phase{}
	for _, r := range got.Recipients {
		if r.Phase.IsQueued() {
			queued[r.Address.Local] = r.Phase
		}
	}
	want := map[string]state.Phase{"held": state.Held, "released": state.Pending, "member": state.Pending}
	if !maps.Equal(queued, want) || got.HeldBy != "lena" {
		t.Errorf("queued recipients = %v, held by %q; want %v, held by lena", queued, got.HeldBy, want)
	}
}
