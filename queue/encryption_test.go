package queue

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/cluster/group"
	"quorumta/internal/encryption"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// changingKeys is an encryption.Keys that a test changes.
type changingKeys struct {
	current atomic.Pointer[encryption.FixedKeys]
}

func (k *changingKeys) Ring() *encryption.Ring           { return k.current.Load().Ring() }
func (k *changingKeys) Active() (*encryption.Key, error) { return k.current.Load().Active() }

// use loads the keys and activates the last, whose ID it returns. Without keys it turns encryption off.
func (k *changingKeys) use(lines ...string) encryption.KeyID {
	ring, _ := encryption.ParseRing([]byte(strings.Join(lines, "\n")))
	k.current.Store(&encryption.FixedKeys{Loaded: ring, ActiveID: ring.Newest().ID()})
	return ring.Newest().ID()
}

// withKeys runs f in virtual time, on a queue that retains content for a minute and does not encrypt yet.
func withKeys(t *testing.T, f func(t *testing.T, h *testQueue, o *leader.Leader, keys *changingKeys)) {
	synctest.Test(t, func(t *testing.T) {
		keys := new(changingKeys)
		keys.use()
		h := open(t, 1, Options{Keys: keys, Retention: retain(Retention{Content: time.Minute}), UploadTimeout: time.Minute})
		defer h.close()
		o := h.awaitLeader()
		eventually(t, "the queue to be ready", func() bool { return h.Ready() == nil })
		f(t, h, o, keys)
	})
}

var (
	smallSecret = []byte("Subject: x\r\n\r\na secret\r\n")
	largeSecret = bytes.Repeat(smallSecret, 3*event.MaxPartBytes/len(smallSecret))
)

// expectContent checks what the leader would deliver for a message that submit has queued.
func expectContent(t *testing.T, o *leader.Leader, id mail.MessageID, body []byte) {
	t.Helper()
	r, size, err := o.Content(id)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(r); err != nil || !bytes.HasSuffix(got, body) || int64(len(got)) != size {
		t.Errorf("read %d of %d bytes of %s, %v, want the submitted content", len(got), size, id, err)
	}
}

func (h *testQueue) expectKeysInUse(want ...state.KeyUse) {
	h.t.Helper()
	if got, err := h.KeysInUse(1); err != nil || !slices.Equal(got, want) {
		h.t.Errorf("KeysInUse() = %+v, %v, want %+v", got, err, want)
	}
}

// PROTOCOL 66: no source of content puts plaintext into the log, and every reader gets the plaintext back.
func TestEncryptedContent(t *testing.T) {
	withKeys(t, func(t *testing.T, h *testQueue, o *leader.Leader, keys *changingKeys) {
		old := h.submit(smallSecret, "a@b.example")
		key := keys.use(encryption.GenerateKey())
		h.faults.set(func() { h.faults.entries = nil })

		large := h.submit(largeSecret, "a@b.example")
		s := submission("a@b.example")
		s.Header, s.Inputs = []mail.HeaderEdit{{Insert: "X-Rule: secret\r\n"}}, "h:Subject=secret"
		s.Journal = &intake.Journal{Envelope: s.Envelope, Frame: func(_, _ mail.MessageID) intake.Frame { return intake.Frame{Before: []byte("secret")} }}
		edited := h.submitAndBounce(s)
		resent, err := h.resend(edited)
		if err == nil {
			err = h.Bounce(t.Context(), large, &event.Bounced{By: "op"}, []*event.Accepted{{Envelope: s.Envelope, Content: smallSecret}})
		}
		if err != nil {
			t.Fatal(err)
		}
		resentLarge, err := h.resend(large)
		if err != nil {
			t.Fatal(err)
		}
		h.faults.set(func() {
			for _, e := range h.faults.entries {
				if bytes.Contains(event.Encode(e), []byte("secret")) {
					t.Errorf("an entry with a %v event contains plaintext", e.Groups[0].Events[0].Kind())
				}
			}
		})
		expectContent(t, o, old, smallSecret)
		expectContent(t, o, resentLarge, largeSecret)
		if m, _ := o.Message(resent); !slices.Equal(m.Accepted.Header,
			[]mail.HeaderEdit{{Offset: uint32(len(received(edited))), Insert: "X-Rule: secret\r\n"}}) {
			t.Errorf("the leader sees the header edits %+v", m.Accepted.Header)
		}
		if text, _, err := h.ContentPrefix(t.Context(), resent, 1000); err != nil || !bytes.Contains(text, []byte("X-Rule: secret\r\nSubject: x")) {
			t.Errorf("ContentPrefix() = %q, %v, want the edited message", text, err)
		}
		h.expectKeysInUse(state.KeyUse{Key: key, Queued: 4, Retained: 2}) // two resent, a journal report and a DSN
		time.Sleep(2 * time.Minute)                                       // virtual time
		h.expectKeysInUse(state.KeyUse{Key: key, Queued: 4})
	})
}

// An upload starts again if the key changes between its parts, or between its last part and its commit.
func TestKeyChangeDuringUpload(t *testing.T) {
	withKeys(t, func(t *testing.T, h *testQueue, o *leader.Leader, keys *changingKeys) {
		var lines []string
		for _, trigger := range []uint32{0, 0, 3} { // the first change turns encryption on
			lines = append(lines, encryption.GenerateKey())
			var key atomic.Uint64
			h.faults.set(func() {
				h.faults.propose = func(_ uint16, e event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
					for _, g := range e.Groups {
						if p, ok := g.Events[0].(*event.BodyPart); ok && p.N == trigger && key.Load() == 0 {
							key.Store(uint64(keys.use(lines...)))
						}
					}
					return next()
				}
			})
			body := append(largeSecret[:len(largeSecret):len(largeSecret)], largeSecret[:1000]...) // four parts
			id := h.submit(body, "a@b.example")
			expectContent(t, o, id, body)
			synctest.Wait()
			time.Sleep(time.Second) // virtual time, in which the first upload is abandoned
			h.expectKeysInUse(state.KeyUse{Key: encryption.KeyID(key.Load()), Queued: 1})
			if err := h.ApplyAction(t.Context(), ActionRemove, id, "op", ""); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Minute) // until its content is discarded
		}
	})
}

// A proposal that is repeated after encryption was turned on must not become a second message.
func TestKeyChangeBetweenProposals(t *testing.T) {
	withKeys(t, func(t *testing.T, h *testQueue, o *leader.Leader, keys *changingKeys) {
		var failed atomic.Bool
		h.faults.set(func() {
			h.faults.propose = func(_ uint16, e event.Entry, next func() ([]group.Result, error)) ([]group.Result, error) {
				results, err := next()
				if has(e, event.KindAccepted) && !failed.Swap(true) {
					keys.use(encryption.GenerateKey())
					return nil, group.ErrUnknownOutcome
				}
				return results, err
			}
		})
		expectContent(t, o, h.submit(smallSecret, "a@b.example"), smallSecret)
		if n, err := h.Count(t.Context()); err != nil || n.Total != 1 {
			t.Errorf("Count() = %+v, %v, want one message", n, err)
		}
	})
}

func TestWrongKeyIsATemporaryFailure(t *testing.T) {
	withKeys(t, func(t *testing.T, h *testQueue, o *leader.Leader, keys *changingKeys) {
		right := encryption.GenerateKey()
		active := keys.use(right)
		id := h.submit(largeSecret, "a@b.example")
		started, err := h.Begin(t.Context(), nil, nil, received)
		if err != nil {
			t.Fatal(err)
		}
		keys.use(encryption.GenerateKey())
		keys.current.Store(&encryption.FixedKeys{Loaded: keys.Ring(), ActiveID: active})

		_, commitErr := started.Commit(submission("a@b.example"))
		if _, _, err := h.ContentPrefix(t.Context(), id, 100); !errors.Is(err, encryption.ErrNoKey) {
			t.Errorf("ContentPrefix() = %v, want ErrNoKey", err)
		}
		for what, err := range map[string]error{"Ready": h.Ready(), "Commit": commitErr} {
			if !errors.Is(err, intake.ErrUnavailable) {
				t.Errorf("%s() = %v, want ErrUnavailable", what, err)
			}
		}
		if _, _, err := o.Content(id); !errors.Is(err, encryption.ErrNoKey) || errors.Is(err, leader.ErrDamaged) {
			t.Errorf("Content() = %v, want ErrNoKey", err)
		}
		stale, _ := o.Message(id)
		keys.use(right)
		if _, err := o.OpenContent(&stale.Accepted); !errors.Is(err, encryption.ErrNoKey) {
			t.Errorf("Open() of a message without its header edits = %v, want ErrNoKey", err)
		}
		if kinds := h.kinds(id); !slices.Equal(kinds, []event.Kind{event.KindAccepted}) {
			t.Errorf("history = %v, want only the acceptance", kinds)
		}
		expectContent(t, o, id, largeSecret)
	})
}

func TestDeduplicationKeyDoesNotConfirmContent(t *testing.T) {
	withKeys(t, func(t *testing.T, h *testQueue, o *leader.Leader, keys *changingKeys) {
		keys.use(encryption.GenerateKey())
		s := submission("a@b.example")
		guess := intake.NewFingerprint("ann", &s.Envelope, "<1@a.example>")
		_, _ = guess.Write(smallSecret)
		var ids [2]mail.MessageID
		for i := range ids {
			f := intake.NewFingerprint("ann", &s.Envelope, "<1@a.example>")
			u, err := h.Begin(t.Context(), f, nil, received)
			if err == nil {
				_, _ = io.MultiWriter(u, f).Write(smallSecret)
				ids[i], err = u.Commit(s)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if m, _ := o.Message(ids[0]); ids[0] != ids[1] || m.Accepted.DedupKey == guess.Key() {
			t.Errorf("the submissions got the IDs %v and the key %x, want one ID and another key than %x", ids, m.Accepted.DedupKey, guess.Key())
		}
	})
}

// Imported content is authenticated, and is stored under the active key and its new ID.
func TestImportOfEncryptedMessage(t *testing.T) {
	withKeys(t, func(t *testing.T, h *testQueue, o *leader.Leader, keys *changingKeys) {
		former, current := encryption.GenerateKey(), encryption.GenerateKey()
		keys.use(former)
		formerKey := keys.Ring().Newest()
		original, id := mail.NewMessageID(time.Now(), 9, [5]byte{1}), mail.NewMessageID(time.Now(), 1, [5]byte{2})
		stored := func() (*event.BodyPart, *event.Accepted) {
			g := h.crypter.Encrypt(formerKey, event.Group{ID: original, Events: []event.Event{
				&event.BodyPart{Content: smallSecret},
				&event.Accepted{ID: original, Envelope: submission("a@b.example").Envelope, Parts: 1, Size: int64(len(smallSecret))},
			}}, true)
			return g.Events[0].(*event.BodyPart), g.Events[1].(*event.Accepted)
		}
		keys.use(current)
		if part, _ := stored(); !errors.Is(h.DecryptImport(original, part), encryption.ErrNoKey) {
			t.Error("DecryptImport() without the key did not return ErrNoKey")
		}
		active := keys.use(former, current)
		part, a := stored()
		err := errors.Join(h.DecryptImport(original, part), h.DecryptImport(original, a))
		a.ID = id
		if err := errors.Join(err, h.ImportPart(t.Context(), id, part), h.Import(t.Context(), a, nil, event.Held{})); err != nil {
			t.Fatal(err)
		}
		expectContent(t, o, id, smallSecret)
		h.expectKeysInUse(state.KeyUse{Key: active, Queued: 1})
	})
}

// KeysInUse returns the encryption keys that the content in this node's replica of a shard needs. It fails if
// there is no replica.
func (q *Queue) KeysInUse(shard uint16) (list []state.KeyUse, err error) {
	err = q.shards.View(shard, func(r state.Reader) { list = state.KeysInUse(r) })
	return list, err
}
