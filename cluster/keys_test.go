package cluster_test

import (
	"context"
	"encoding/base64"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster"
	"quorumta/cluster/control"
	"quorumta/cluster/controller"
	"quorumta/cluster/wire"
	"quorumta/internal/encryption"
	"quorumta/internal/formatversion"
	"quorumta/internal/rpc"
	"quorumta/internal/testenv"
)

// testKeys is a cluster.KeySource that a test changes.
type testKeys struct {
	ring atomic.Pointer[encryption.Ring]
}

func (k *testKeys) Ring() *encryption.Ring { return k.ring.Load() }
func (k *testKeys) Configured() bool       { return k.Ring() != nil }

func (*testKeys) MemoryOnly() []encryption.KeyID { return nil }
func (k *testKeys) Err() error                   { return nil }

// use loads the keys, and returns the ID of the last.
func (k *testKeys) use(lines ...string) encryption.KeyID {
	ring, _ := encryption.ParseRing([]byte(strings.Join(lines, "\n")))
	k.ring.Store(ring)
	return ring.Newest().ID()
}

// keyFiles holds the keys of the nodes, by name.
type keyFiles map[string]*testKeys

func newKeyFiles() keyFiles { return keyFiles{"n1": {}, "n2": {}, "n3": {}, "w": {}} }

// tune gives a node its keys, and a format version that has encryption.
func (f keyFiles) tune(name string, o *cluster.Options) {
	o.Keys, o.MaxFormatVersion = f[name], formatversion.Released
}

// awaitActive waits until every running node has the key as the active one.
func (w *world) awaitActive(id encryption.KeyID) {
	w.t.Helper()
	w.within(time.Minute, "the key is active", func() bool {
		return !slices.ContainsFunc(w.running(), func(name string) bool { return w.node(name).Map().ActiveKey != id })
	})
}

// keepItem stores the first version of an item through a node, and returns it once that node knows it.
func (w *world) keepItem(through, name, content string) control.Item {
	w.t.Helper()
	node := w.node(through)
	w.within(time.Minute, "the item is stored", func() bool {
		_ = node.StoreItem(w.t.Context(), control.Item{Name: name}, []byte(content), 0, 1)
		return node.Map().NewestItem(name).Number != 0
	})
	return node.Map().NewestItem(name)
}

// diskContains reports whether the text is in the node's logs or states.
func (w *world) diskContains(name, text string) bool {
	fs := w.nodes[name].fs
	files, _ := fs.List("data/state")
	return w.logContains(name, text) || slices.ContainsFunc(files, func(file string) bool {
		f, err := fs.Open(fs.PathJoin("data/state", file))
		if err != nil {
			return false // removed in the meantime
		}
		defer func() { _ = f.Close() }()
		data, _ := io.ReadAll(f)
		return strings.Contains(string(data), text)
	})
}

// PROTOCOL 67.
func TestKeysAreActivatedRotatedAndRetired(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	keys, first, second := newKeyFiles(), encryption.GenerateKey(), encryption.GenerateKey()
	inTunedWorld(t, 3, 0, keys.tune, func(w *world) {
		w.put(1, "ready=1")
		secrets := map[string]string{"small": randomText(60), "medium": randomText(4 << 10), "large": randomText(40 << 10)}
		for name, text := range secrets {
			w.keepItem("n1", name, text)
		}
		found := func() (count int) {
			for _, name := range w.names {
				for _, text := range secrets {
					if w.diskContains(name, text[:39]) || w.diskContains(name, base64.StdEncoding.EncodeToString([]byte(text[:39]))) { // entries are JSON
						count++
					}
				}
			}
			return count
		}
		old := keys["n1"].use(first)
		keys["n2"].use(first)
		keys["n3"].use(encryption.GenerateKey())
		time.Sleep(time.Minute) // the secrets reach the states' tables
		if e := w.node("n1").Encryption(); e.Active != 0 || !strings.Contains(e.Obstacle, "n3 lacks it") || found() != 9 {
			w.t.Fatalf("with a wrong key on n3, the status is %+v and %d secrets are on disk; want no active key and 9", e, found())
		}
		keys["n3"].use(first)
		w.awaitActive(old)
		time.Sleep(2 * time.Minute)
		if found() > 0 {
			w.t.Errorf("%d copies of secrets from before encryption are still on disk", found())
		}

		var next encryption.KeyID
		for _, name := range w.names {
			next = keys[name].use(first, second)
		}
		w.awaitActive(next)
		w.kill("n3")
		time.Sleep(time.Minute)
		if e := w.node("n1").Encryption(); len(e.Keys) != 2 || e.Keys[0].State != control.KeyLogged ||
			!slices.Contains(e.Keys[0].Logs, "n3") || len(e.Unused) > 0 {
			w.t.Errorf("while n3 is down, the status is %+v; want the old key to be needed for its log", e)
		}
		w.start("n3")
		w.within(2*time.Minute, "the old key is unused", func() bool { return slices.Contains(w.node("n1").Encryption().Unused, old) })
		for _, name := range w.names {
			keys[name].use(second)
		}
		for name, text := range secrets {
			if got, err := w.node("n3").Content(w.t.Context(), w.node("n3").Map().NewestItem(name)); err != nil || string(got) != text {
				w.t.Errorf("without the old key, Content(%s) has %d bytes, %v", name, len(got), err)
			}
		}
	})
}

func TestNodeWithoutKeyLeadsNothingButStaysAdministrable(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	keys, line := newKeyFiles(), encryption.GenerateKey()
	id := keys["n1"].use(line)
	keys["n2"].use(line)
	keys["n3"].use(encryption.GenerateKey())
	inTunedWorld(t, 3, 0, keys.tune, func(w *world) {
		keys["n3"].use(line)
		w.awaitActive(id)
		name := w.leader(0)
		node := w.node(name)
		leads := func(shard cluster.ShardID) bool { _, ok := node.Term(shard); return ok }
		w.within(2*time.Minute, name+" leads a shard", func() bool { return slices.ContainsFunc(node.Shards(), leads) })
		keys[name].use(encryption.GenerateKey())
		if _, err := node.Keys().Active(); !errors.Is(err, encryption.ErrNoKey) || node.MissingKey() == nil {
			w.t.Errorf("Active() with a wrong key = %v, want ErrNoKey", err)
		}
		time.Sleep(5 * time.Second)
		for range 150 { // longer than the balancer's cooldown
			if time.Sleep(time.Second); slices.ContainsFunc(append(node.Shards(), 0), leads) {
				w.t.Fatalf("%s is a leader without the key", name)
			}
		}
		x := w.keepItem(name, "token", "secret")
		w.within(time.Minute, "another node has decrypted the item's digest", func() bool {
			x = node.Map().NewestItem("token")
			return !x.IsMetadataEncrypted()
		})
		if got, err := node.Content(w.t.Context(), x); err != nil || string(got) != "secret" || x.Key != id {
			w.t.Errorf("Content() = %q, %v under key %s, want the secret under %s", got, err, x.Key, id)
		}
		if stored, err := node.StoredContent(w.t.Context(), x); err != nil || strings.Contains(string(stored), "secret") {
			w.t.Errorf("StoredContent() = %q, %v, want ciphertext", stored, err)
		}
		keys[name].use(line)
		w.within(2*time.Minute, name+" leads a shard again", func() bool { return slices.ContainsFunc(node.Shards(), leads) })
	})
}

func TestNewClusterWaitsForItsKey(t *testing.T) {
	keys, line := newKeyFiles(), encryption.GenerateKey()
	id := keys["n1"].use(line)
	keys["n2"].use(encryption.GenerateKey())
	inTunedWorld(t, 2, 0, func(name string, o *cluster.Options) {
		keys.tune(name, o)
		o.Incarnations, o.FirstStart = nil, &cluster.FirstStart{Initial: []string{"n1", "n2"}}
	}, func(w *world) {
		node := w.node("n1")
		w.within(time.Minute, "n1 is a member", func() bool { return node.StartupWaitReason() == nil })
		for range 200 {
			if key, err := node.Keys().Active(); err == nil {
				w.t.Fatalf("Active() = %v while the nodes have different keys, want an error", key.ID())
			}
			time.Sleep(50 * time.Millisecond)
		}
		keys["n2"].use(line)
		w.awaitActive(id)
	})
}

// syncedText collects log output.
type syncedText struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (s *syncedText) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.text.Write(p)
}

// take returns the output since the last call.
func (s *syncedText) take() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.text.Reset()
	return s.text.String()
}

// withRestrictedWitness runs f with two full nodes and a witness, which led the control group when encryption was
// turned on. log has the witness's output.
func withRestrictedWitness(t *testing.T, f func(w *world, log *syncedText)) {
	keys, line, log := newKeyFiles(), encryption.GenerateKey(), new(syncedText)
	inTunedWorld(t, 2, 0, func(name string, o *cluster.Options) {
		if keys.tune(name, o); name == "w" {
			o.Log = slog.New(slog.NewTextHandler(log, nil))
		}
	}, func(w *world) {
		w.names, w.nodes["w"] = append(w.names, "w"), &machine{name: "w", incarnation: "iw", joins: true, witness: true, fs: newMemDisk()}
		x := control.Member{Name: "w", Incarnation: "iw", Address: "w:7900", MaxFormatVersion: formatversion.Released, Witness: true}
		w.within(time.Minute, "the witness has joined", func() bool { return w.node("n1").Join(w.t.Context(), x) == nil })
		w.start("w")
		w.awaitPlacement(2, 3)
		w.within(time.Minute, "the witness leads the control group", func() bool {
			return w.node("n1").Transfer(w.t.Context(), 0, "w") == nil && w.leader(0) == "w"
		})
		keys["w"].use(line) // which it must ignore
		keys["n1"].use(line)
		w.awaitActive(keys["n2"].use(line))
		f(w, log)
	})
}

// PROTOCOL 68. The caller is a bare port, so that the full node's own check is tested.
func TestRestrictedWitnessIsRefused(t *testing.T) {
	withRestrictedWitness(t, func(w *world, _ *syncedText) {
		x := w.keepItem("n1", "token", "secret")
		time.Sleep(time.Second)
		if content, err := w.node("w").Content(w.t.Context(), x); err == nil {
			w.t.Errorf("the witness reads %q", content)
		}
		port, err := wire.New(wire.Options{
			Self: "w/iw", Cluster: "c1", Members: w.node("n1").Map().Addresses(), Network: w.net.Host("w"),
			Errors: map[string]error{"restricted": cluster.ErrRestricted}, Log: testLog(w.t, "port"), Meter: noop.Meter{},
		})
		if err != nil {
			w.t.Fatal(err)
		}
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(w.t.Context())
		defer cancel()
		running.Go(func() { _ = port.Run(ctx) })
		leader := w.leader(0)
		for _, method := range []string{"cluster.content", "cluster.stored_content", "cluster.transfer", "cluster.digest_verdict"} {
			if _, err := rpc.Method[any, any](method).Call(ctx, port.Call, leader, x.Number); !errors.Is(err, cluster.ErrRestricted) {
				w.t.Errorf("%s = %v, want ErrRestricted", method, err)
			}
		}
		self, _ := w.node("n1").Map().Member("w")
		other, _ := w.node("n1").Map().Member("n1")
		for _, o := range []controller.Command{
			{Action: controller.ActionCreateToken}, {Action: controller.ActionRemove, Name: "n1"},
			{Action: controller.ActionAnnounce, Member: other}, {Action: controller.ActionAnnounce, Member: self},
		} {
			_, err := rpc.Method[controller.Command, struct{}]("cluster.order").Call(ctx, port.Call, leader, o)
			if own := o.Member == self; own && err != nil || !own && !errors.Is(err, cluster.ErrRestricted) {
				w.t.Errorf("the command %s for %q = %v, want success only for the witness's own entry", o.Action, o.Member.Name, err)
			}
		}
	})
}

// PROTOCOL 68: the witness has the only up-to-date log of the control group, so it must win the election.
func TestRestrictedWitnessHandsOverTheControlGroup(t *testing.T) {
	withRestrictedWitness(t, func(w *world, log *syncedText) {
		first := w.leader(0, "w")
		other := map[string]string{"n1": "n2", "n2": "n1"}[first]
		w.kill(other)
		x := w.keepItem(first, "token", "secret")
		w.kill(first)
		log.take()
		w.start(other)
		if leader := w.leader(0); leader != other {
			w.t.Fatalf("%s leads the control group, want %s", leader, other)
		}
		if got, err := w.node(other).Content(w.t.Context(), x); err != nil || string(got) != "secret" {
			w.t.Errorf("Content() on the new leader = %q, %v", got, err)
		}
		time.Sleep(time.Second)
		if text := log.take(); strings.Contains(text, "msg=leads") || !strings.Contains(text, `transferring leadership" shard=0`) {
			w.t.Errorf("the witness has not handed over without becoming the active leader:\n%s", text)
		}
	})
}
