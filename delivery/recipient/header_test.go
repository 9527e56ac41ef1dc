package recipient

import (
	"errors"
	"io"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
)

// content is an Opener that counts opens and bytes read.
type content struct {
	text         string
	err          error
	opened, read int
}

func (c *content) OpenContent(*event.Accepted) (io.ReadCloser, error) {
	c.opened++
	return io.NopCloser(&reader{c, strings.NewReader(c.text)}), c.err
}

type reader struct {
	c *content
	r io.Reader
}

func (r *reader) Read(b []byte) (int, error) {
	n, err := r.r.Read(b)
	r.c.read += n
	return n, err
}

func TestHeaderIsReadLazilyOnceWithEdits(t *testing.T) {
	c := content{text: "X-Team: sales\r\nx-team: north\r\n folded\r\n\r\nX-Body: no\r\n"}
	added := "X-Spam: yes\r\n"
	fields := HeaderLoader(&c, &event.Accepted{Header: []mail.HeaderEdit{{Offset: 0, RemoveLength: 15, RemovePrefix: "X-Team", Insert: added}}})
	if c.opened != 0 {
		t.Error("the content was opened before the header was needed")
	}
	for range 2 {
		if got, err := fields(); err != nil || got["x-team"] != "north folded" || got["x-spam"] != "yes" || len(got) != 2 {
			t.Errorf("header = %q, %v, want only the edited x-team and x-spam", got, err)
		}
	}
	if c.opened != 1 {
		t.Errorf("the content was opened %d times, want 1", c.opened)
	}
	long := content{text: "A: 1\r\nB: " + strings.Repeat("x", 1<<20) + "\r\nC: 2\r\n"}
	if got, err := HeaderLoader(&long, &event.Accepted{})(); err != nil || got["a"] != "1" || len(got) != 1 || long.read > maxHeaderBytes {
		t.Errorf("got %d fields after reading %d octets, error %v, want 1 field within maxHeader", len(got), long.read, err)
	}
	broken := content{err: errors.New("damaged")}
	if _, err := HeaderLoader(&broken, &event.Accepted{})(); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("Header() of damaged content = %v, want that error", err)
	}
}
