package queue

import "testing"

func TestOnlyOwnRecipientsEndDeduplication(t *testing.T) {
	withFailures(t, Options{}, func(t *testing.T, h failingQueue) {
		const own, blindCopy = 0, 1
		for lost, want := range map[uint32]bool{own: true, blindCopy: false} {
			for _, removed := range []bool{false, true} {
				s := submission("a@x.example", "a@vault.example")
				s.Envelope.Recipients[blindCopy].Copy = true
				id, err := h.commit(s)
				h.must(err)
				h.succeed(id, 1-lost)
				if removed {
					h.must(h.ApplyAction(t.Context(), ActionRemove, id, "op", ""))
				} else {
					h.reject(id, lost)
				}
				if got, err := h.owners.MayHaveFailed(t.Context(), id); got != want || err != nil {
					t.Errorf("recipient %d is lost (removed: %v): MayHaveFailed() = %v, %v, want %v", lost, removed, got, err, want)
				}
			}
		}
	})
}
