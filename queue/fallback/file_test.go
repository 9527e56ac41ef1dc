package fallback

import (
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fate is what the cluster must learn about a recipient.
type fate struct {
	phase   state.Phase
	inDoubt bool
}

// generateFile writes a message with random attempts. It also returns the size of the file at its acceptance.
func generateFile(t *testing.T, seed uint64) (f *File, acceptedSize int64, want []fate) {
	random := rand.New(rand.NewPCG(seed, 0))
	at := time.Unix(1_800_000_000, 0).UTC()
	id := mail.NewMessageID(at, 1, [5]byte{})
	to := mail.Recipient{Address: mail.Address{Local: "ann", Domain: "b.example"}}
	f = newFile(vfs.NewMem(), "message")
	add := func(e event.Event) {
		must(t, f.appendDurably(record{groupRecord, event.Group{ID: id, At: at, Events: []event.Event{e}}}))
	}
	add(&event.Accepted{ID: id, Envelope: mail.Envelope{Recipients: []mail.Recipient{to, to, to}}, Content: []byte("x"), Size: 1})
	acceptedSize = f.size
	pending := fate{phase: state.Pending}
	want = []fate{pending, pending, pending}
	for range 12 {
		n := uint32(random.IntN(len(want)))
		if want[n] != pending {
			continue
		}
		if random.IntN(5) == 0 {
			add(&event.Expanded{Recipient: n, Children: []event.Child{{Recipient: to}, {Recipient: to}}, ExpectedCount: uint32(len(want))})
			want[n].phase = state.Expanded
			want = append(want, pending, pending)
			continue
		}
		add(&event.Claimed{Recipients: []uint32{n}})
		switch random.IntN(4) {
		case 0:
			want[n].inDoubt = true
		case 1:
			add(&event.Delivered{Recipients: []uint32{n}})
			want[n].phase = state.Delivered
		default:
			add(&event.Returned{Recipients: []uint32{n}})
		}
	}
	return f, acceptedSize, want
}

// applyHandover applies a file's group to an empty shard, twice. It returns nil if that completes the message.
func applyHandover(t *testing.T, f *File) (got []fate) {
	g := f.Groups()[0]
	must(t, f.LoadContent(g.Events[0].(*event.Accepted), nil))
	var rows state.MemoryRows
	results := state.Apply(&rows, &rows, 1, 1, event.Entry{Term: 1, Groups: []event.Group{g, g}})
	if !slices.Equal(results, []state.Result{state.Applied, state.Duplicate}) {
		t.Fatalf("the handover and its repetition were %v", results)
	}
	if m, queued := state.Load(&rows, g.ID); queued {
		for _, r := range m.Recipients {
			got = append(got, fate{r.Phase, r.InDoubtCount > 0})
		}
	}
	return got
}

func TestAcceptanceAndOutcomesApplyInOneGroup(t *testing.T) {
	for seed := range uint64(500) {
		written, _, want := generateFile(t, seed)
		if !slices.ContainsFunc(want, func(f fate) bool { return f.phase == state.Pending }) {
			want = nil
		}
		reread, err := ReadFile(written.fs, written.path)
		must(t, err)
		for _, f := range []*File{written, reread} {
			if got := applyHandover(t, f); !slices.Equal(got, want) {
				t.Fatalf("seed %d: the shard has %v, want %v", seed, got, want)
			}
		}
	}
}

func TestDamagedOutcomesPutRecipientsInDoubt(t *testing.T) {
	intact, acceptedSize, _ := generateFile(t, 1)
	in, err := intact.fs.Open(intact.path)
	must(t, err)
	stored, err := io.ReadAll(in)
	must(t, err)
	for i := range stored {
		damaged := slices.Clone(stored)
		damaged[i] ^= 1 << (i % 8)
		out, err := intact.fs.Create("damaged", vfs.WriteCategoryUnspecified)
		must(t, err)
		_, err = out.Write(damaged)
		must(t, err)
		f, err := ReadFile(intact.fs, "damaged")
		if (err != nil) != (int64(i) < acceptedSize) {
			t.Fatalf("byte %d: got the error %v, but the acceptance ends at %d", i, err, acceptedSize)
		}
		if err == nil && slices.Contains(applyHandover(t, f), fate{phase: state.Pending}) {
			t.Fatalf("byte %d: a recipient whose delivery may be missing is not in doubt", i)
		}
	}
}
