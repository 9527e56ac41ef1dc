package queuecmd

import (
	"errors"
	"testing"
)

func TestErrorNamesMessageOnce(t *testing.T) {
	const id = "06hchhbdy401p9wbcaz0"
	for _, text := range []string{"no such message", id + ": no such message", "no such message: " + id} {
		cause := errors.New(text)
		if err := withMessageID(id, cause); err.Error() != id+": no such message" || !errors.Is(err, cause) {
			t.Errorf("withID(%q) = %q, want the ID once, and the cause wrapped", text, err)
		}
	}
}
