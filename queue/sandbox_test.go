package queue

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"quorumta/internal/formatversion"
	"quorumta/queue/event"
	"quorumta/queue/intake"
)

// A sandbox that cannot be stored defers the message, which would otherwise reach its real recipients.
func TestSandboxedMailIsDeferredUntilTheUpgrade(t *testing.T) {
	h := openOn(t, vfs.NewMem(), 1, Options{FormatVersion: func() int { return formatversion.Sandbox - 1 }})
	h.awaitLeader()
	s := treatedSubmission()
	s.Sandbox = event.Sandbox{Application: "staging"}
	if _, err := h.commit(s); !errors.Is(err, intake.ErrPolicyActions) {
		t.Errorf("commit() = %v, want ErrPolicyActions", err)
	}
}
