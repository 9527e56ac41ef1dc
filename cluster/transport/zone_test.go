package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/cluster/wire"
	"quorumta/internal/compress"
	"quorumta/test/sim"
)

var zones = map[string]string{"n1": "a", "n2": "b", "n3": "b"}

// twoZones has the transports of the leader n1 in zone a and the followers n2 and n3 in zone b, with in-memory
// logs. The one-way latency between the zones is 10 ms.
type twoZones struct {
	t       *testing.T
	net     *sim.Network
	leader  *Transport
	running sync.WaitGroup
	end     []func()

	mu   sync.Mutex // guards the rest
	logs map[string]map[uint64]*raft.Log
	sent map[string]int // bytes by sender and recipient
}

// delay sets the latencies and counts the traffic.
func (w *twoZones) delay() {
	for name := range zones {
		w.net.Delay(name, func(s sim.Sent) time.Duration {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.sent[s.From+s.To] += len(s.Data)
			if zones[s.From] != zones[s.To] {
				return 10 * time.Millisecond
			}
			return 100 * time.Microsecond
		})
	}
}

// inTwoZones runs f with a twoZones. If old is set, the nodes do not know the zones.
func inTwoZones(t *testing.T, old bool, f func(*twoZones)) {
	synctest.Test(t, func(t *testing.T) {
		w := &twoZones{t: t, net: sim.NewNetwork(), logs: map[string]map[uint64]*raft.Log{}, sent: map[string]int{}}
		for _, name := range []string{"n3", "n2", "n1"} {
			w.logs[name] = map[uint64]*raft.Log{}
			w.leader = w.open(name, func(peer string) string {
				if old || zones[peer] == zones[name] {
					return ""
				}
				return zones[peer]
			})
		}
		w.delay()
		synctest.Wait()
		f(w)
		for _, end := range w.end {
			end()
		}
		w.running.Wait()
	})
}

// open opens a node's transport, and stores the entries that it receives.
func (w *twoZones) open(name string, zone func(string) string) *Transport {
	port, err := wire.New(wire.Options{
		Self: name + "/i", Cluster: "c", Listen: name + ":1", Zone: zone,
		Members: map[string]string{"n1": "n1:1", "n2": "n2:1", "n3": "n3:1"},
		Network: w.net.Host(name), Log: slog.New(slog.DiscardHandler), Meter: noop.NewMeterProvider().Meter(""),
	})
	if err != nil {
		w.t.Fatal(err)
	}
	layer := port.Open(1, func(string) {})
	tr := New(Options{
		Stream: layer, Zones: layer,
		Lease:            leaseOf("n1/i", "n2/i", "n3/i"),
		Term:             func() uint64 { return 5 },
		MustStopSending:  func() bool { return false },
		Passive:          func() bool { return false },
		HeartbeatTimeout: func() time.Duration { return time.Second },
		IsEmpty:          func() bool { return false },
		IsMember:         func(raft.ServerID) bool { return true },
		SnapshotIndex:    func() uint64 { return 0 },
		HasEntry:         func(index, _ uint64) bool { return w.entry(name, index) != nil },
		ReadEntry: func(index uint64, to *raft.Log) error {
			if e := w.entry(name, index); e != nil {
				*to = *e
				return nil
			}
			return raft.ErrLogNotFound
		},
		SyncedIndex: func() uint64 { return 1 << 62 },
		CommitIndex: func() uint64 { return 0 },
		AwaitSynced: func(<-chan struct{}) error { return nil },
		TraceAppend: func([]*raft.Log) func(raft.RPCResponse) { return nil },
		BeforeSnapshot: func(_ raft.ServerID, _ *raft.InstallSnapshotRequest, data io.Reader) (io.Reader, error) {
			return data, nil
		},
		Log: hclog.NewNullLogger(),
	})
	ctx, cancel := context.WithCancel(w.t.Context())
	w.running.Go(func() { _ = port.Run(ctx) })
	w.running.Go(func() {
		for {
			select {
			case rpc := <-tr.Consumer():
				w.store(name, rpc.Command.(*raft.AppendEntriesRequest).Entries...)
				rpc.Respond(&raft.AppendEntriesResponse{Term: 5, Success: true}, nil)
			case <-ctx.Done():
				return
			}
		}
	})
	w.end = append(w.end, func() { _ = tr.Close(); cancel() })
	return tr
}

func (w *twoZones) store(name string, entries ...*raft.Log) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range entries {
		w.logs[name][e.Index] = e
	}
}

func (w *twoZones) entry(name string, index uint64) *raft.Log {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.logs[name][index]
}

// beat sends enough heartbeats to measure both followers' latency.
func (w *twoZones) beat() {
	for range latencySamples {
		for _, to := range []string{"n2/i", "n3/i"} {
			_ = w.leader.AppendEntries(raft.ServerID(to), raft.ServerAddress(to), heartbeat(5), new(raft.AppendEntriesResponse))
		}
	}
}

// replicate sends an entry to both followers concurrently. It returns how long each took to respond, and how
// many bytes each was sent.
func (w *twoZones) replicate(index uint64, data []byte) (latency [2]time.Duration, bytes [2]int) {
	w.t.Helper()
	e := &raft.Log{Index: index, Term: 5, Data: data}
	w.store("n1", e)
	before := w.count()
	var sending sync.WaitGroup
	for i, to := range []string{"n2/i", "n3/i"} {
		sending.Go(func() {
			args := heartbeat(5)
			args.PrevLogEntry, args.PrevLogTerm, args.Entries = index-1, 5, []*raft.Log{e}
			start := time.Now()
			if err := w.leader.AppendEntries(raft.ServerID(to), raft.ServerAddress(to), args, new(raft.AppendEntriesResponse)); err != nil {
				w.t.Errorf("AppendEntries() of entry %d to %s = %v, want nil", index, to, err)
			}
			latency[i] = time.Since(start)
		})
	}
	sending.Wait()
	for i, name := range []string{"n2", "n3"} {
		bytes[i] = w.count()["n1"+name] - before["n1"+name]
		if got := w.entry(name, index); got == nil || !slices.Equal(got.Data, data) {
			w.t.Errorf("%s lacks entry %d or has different data", name, index)
		}
	}
	return latency, bytes
}

func (w *twoZones) count() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := map[string]int{}
	maps.Copy(all, w.sent)
	return all
}

// noise returns incompressible data.
func noise(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

const tenth = 2 * time.Millisecond // of the 20 ms round trip

// Entry data is sent once to a zone with two followers. The second follower waits only for the hop between
// them.
func TestContentGoesToAZoneOnce(t *testing.T) {
	inTwoZones(t, false, func(w *twoZones) {
		w.beat()
		const size, count = 100_000, 20
		sum := 0
		for i := range uint64(count) {
			latency, bytes := w.replicate(1+i, noise(size))
			if i == 0 {
				continue // the leader does not know both followers yet
			}
			sum += bytes[0] + bytes[1]
			if longest := max(latency[0], latency[1]); longest > 20*time.Millisecond+tenth {
				t.Errorf("entry %d took %v, want about one round trip of 20ms", 1+i, latency)
			}
		}
		if limit := size * (count - 1) * 11 / 10; sum > limit {
			t.Errorf("%d bytes were sent to the zone, want at most %d", sum, limit)
		}
	})
}

// An unreachable neighbor delays only one entry, whether or not it was used before. The leader then sends all
// data itself.
func TestLeaderSendsDataIfNeighborIsUnreachable(t *testing.T) {
	for _, before := range []uint64{0, 3} {
		inTwoZones(t, false, func(w *twoZones) {
			w.beat()
			late := 0
			for i := range uint64(10) {
				if i == before {
					w.net.Partition("n2", "n3")
				}
				latency, _ := w.replicate(1+i, noise(50_000))
				if longest := max(latency[0], latency[1]); i > 0 && longest > 20*time.Millisecond+tenth { // the first entry also opens the connection
					late++
					if longest > neighborTimeout+100*time.Millisecond {
						t.Errorf("with the neighbor partitioned, an entry took %v, want at most neighborTimeout + 100ms", latency)
					}
				}
			}
			if late != 1 {
				t.Errorf("%d entries were delayed, want 1", late)
			}
			w.net.Heal()
			w.delay()
			time.Sleep(fallbackPeriod)
			w.beat()
			if _, bytes := w.replicate(11, noise(50_000)); min(bytes[0], bytes[1]) > 1000 {
				t.Errorf("after the partition healed, the followers were sent %v bytes, want data for only one", bytes)
			}
		})
	}
}

// Text is compressed for another zone, unless older versions may be members.
func TestTextIsCompressedForAnotherZone(t *testing.T) {
	text := []byte(strings.Repeat("The message waits until morning. ", 1000))
	for _, old := range []bool{false, true} {
		inTwoZones(t, old, func(w *twoZones) {
			w.beat()
			_, bytes := w.replicate(1, text)
			if packed := bytes[0] < len(text)/2; packed == old {
				t.Errorf("old=%t: %d bytes of text were sent as %d, want compression only if old is false", old, len(text), bytes[0])
			}
		})
	}
}

// extendedFrame encodes an append as an extended frame.
func extendedFrame(tr *Transport, r *raft.AppendEntriesRequest, form byte, neighbor raft.ServerID, absent int, pack bool) []byte {
	f := frameEncoder{t: tr}
	f.encodeUncompressed(r, form, neighbor, absent)
	if pack && f.compress(form) {
		return f.compressed
	}
	return f.buf
}

// Malformed extended frames are rejected.
func TestMalformedExtendedFramesAreRejected(t *testing.T) {
	inTwoZones(t, false, func(w *twoZones) {
		r := sampleAppend()
		r.Entries[0].Data = bytes.Repeat([]byte("much "), 1000)
		read := func(b []byte) (*raft.AppendEntriesRequest, error) {
			frame, formed, err := readAnyFrame(bytes.NewReader(b))
			if err != nil || !formed {
				return nil, errors.Join(err, errMalformed)
			}
			form, f, err := w.leader.openExtendedFrame(frame)
			if err != nil {
				return nil, err
			}
			return w.leader.decodeExtendedAppend(form, f)
		}
		whole := extendedFrame(w.leader, r, flagRelay, "", 0, true)
		if got, err := read(whole); err != nil || !reflect.DeepEqual(got, r) || len(whole) > 1000 {
			t.Fatalf("a frame of %d bytes was decoded as %+v, %v, want the original from at most 1000 bytes", len(whole), got, err)
		}
		for n := 5; n < len(whole); n++ {
			truncated := finishExtendedFrame(bytes.Clone(whole[:n]))
			if _, err := read(truncated); !errors.Is(err, errMalformed) {
				t.Fatalf("decoding %d of %d bytes = %v, want errMalformed", n, len(whole), err)
			}
		}
		bomb := bytes.Clone(whole)
		copy(bomb[5:], []byte{0xff, 0xff, 0xff, 0xff})
		if _, err := read(bomb); !errors.Is(err, errMalformed) {
			t.Errorf("decoding a frame that claims 4 GB = %v, want errMalformed", err)
		}
		other := bytes.Clone(whole)
		other[4] = knownFlags
		if _, err := read(other); !errors.Is(err, errMalformed) {
			t.Errorf("decoding an unknown form = %v, want errMalformed", err)
		}
	})
}

// Data from a neighbor is rejected if it does not match the leader's checksum.
func TestCorruptNeighborDataIsRejected(t *testing.T) {
	good := []byte("what the leader has")
	resp := func(data string) []byte { return append(appendUvarints(nil, uint64(len(data))), data...) }
	for data, ok := range map[string]bool{string(good): true, "what the leader had": false, "more": false} {
		m := omittedEntry{checksum: xxhash.Sum64(good), length: uint64(len(good)), entry: &raft.Log{Index: 1}}
		if err := fillOmitted([]omittedEntry{m}, resp(data)); (err == nil) != ok {
			t.Errorf("fillOmitted(%q) = %v, want success = %t", data, err, ok)
		}
	}
	if err := fillOmitted([]omittedEntry{{entry: &raft.Log{}}}, nil); !errors.Is(err, errEntriesMissing) {
		t.Errorf("fillOmitted() with an empty response = %v, want errNotThere", err)
	}
}

type fuzzZones struct{ packer *compress.Compressor }

func (fuzzZones) Zone(string) string                 { return "" }
func (z fuzzZones) Compressor() *compress.Compressor { return z.packer }

func FuzzForm(f *testing.F) {
	tr := &Transport{o: Options{Zones: fuzzZones{compress.NewCompressor()}, Log: hclog.NewNullLogger()}}
	r := sampleAppend()
	r.Entries[0].Data = bytes.Repeat([]byte("much "), 1000)
	for _, pack := range []bool{false, true} {
		f.Add(extendedFrame(tr, r, flagRelay, "", 0, pack)[4:])
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		form, rest, err := tr.openExtendedFrame(frame)
		if err == nil && form&(flagOmitted|flagRequest) == 0 {
			_, err = rest.readRequest(nil)
		}
		if err != nil && !errors.Is(err, errMalformed) {
			t.Error(fmt.Errorf("form %d: %w", form, err))
		}
	})
}
