package queue

import (
	"slices"
	"testing"
	"time"

	"quorumta/internal/encryption"
	"quorumta/queue/leader"
	"quorumta/queue/state"
)

// An application changes or deletes its webhook after the leader has read it for a key rotation.
func TestRotationDoesNotUndoAChangeToASecret(t *testing.T) {
	const name = SecretEntryPrefix + "shop/events"
	for _, want := range []string{"original", "changed", ""} {
		withKeys(t, func(t *testing.T, h *testQueue, _ *leader.Leader, keys *changingKeys) {
			if err := h.SetSecretEntry(t.Context(), name, "original"); err != nil {
				t.Fatal(err)
			}
			var read state.Entry
			_ = h.shards.View(1, func(r state.Reader) { read, _ = state.LoadEntry(r, name) })
			var err error
			switch want {
			case "changed":
				err = h.SetSecretEntry(t.Context(), name, want)
			case "":
				err = h.DeleteEntry(t.Context(), name, "", "")
			}
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second) // virtual time
			before, _ := h.GetEntry(name)
			active := keys.use(encryption.GenerateKey())
			h.kv.Rewrite(t.Context(), 1, read, encryptEntry(keys.Ring().Newest(), name, read.Value))
			time.Sleep(3 * reencryptInterval)
			after, exists := h.GetEntry(name)
			if got, err := h.DecryptEntry(after); err != nil || got != want || (exists && entryKeyID(after) != active) {
				t.Errorf("the secret is %q under key %s (%v), want %q under %s", got, entryKeyID(after), err, want, active)
			}
			if !after.At.Equal(before.At) {
				t.Errorf("the rotation moved the entry's time from %v to %v, which would supersede a waiting write", before.At, after.At)
			}
		})
	}
}

// A dead letter counts once, whether or not keep.content retains it too.
func TestDeadLettersAreCountedByKey(t *testing.T) {
	for _, keep := range []time.Duration{0, 10 * time.Second, time.Hour} {
		keys := new(changingKeys)
		keys.use()
		withFailures(t, Options{Retention: retain(Retention{Undelivered: time.Hour, Content: keep}), Keys: keys}, func(t *testing.T, h failingQueue) {
			addDeadLetter := func() {
				h.must(h.ApplyAction(t.Context(), ActionRemove, h.bounce(h.accept(10, "a@b.example"), 0), "op", ""))
			}
			addDeadLetter()
			key := keys.use(encryption.GenerateKey())
			addDeadLetter()
			time.Sleep(time.Minute) // virtual time
			h.must(h.View(1, func(r state.Reader) {
				unencrypted, _ := state.CountUnencrypted(r)
				encrypted := state.KeysInUse(r)
				if unencrypted != 1 || !slices.Equal(encrypted, []state.KeyUse{{Key: key, Retained: 1}}) {
					t.Errorf("with keep.content %v, %d messages are unencrypted and %+v encrypted; want one of each", keep, unencrypted, encrypted)
				}
			}))
		})
	}
}
