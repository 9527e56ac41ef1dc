package sendapi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	netmail "net/mail"
	"runtime"
	"strings"
	"testing"

	"github.com/emersion/go-message/mail"
)

// write encodes m to w, and checks the announced size.
func write(m *MIMEMessage, w io.Writer) error {
	c, err := m.Encode(1 << 30)
	if err != nil {
		return err
	}
	n, err := c.WriteTo(w)
	if err == nil && n != c.Size() {
		return fmt.Errorf("wrote %d bytes, but Size() = %d", n, c.Size())
	}
	return err
}

func withAttachment(data []byte) *MIMEMessage {
	return &MIMEMessage{From: &netmail.Address{Address: "shop@x.example"}, Attachments: []MIMEAttachment{{Name: "a.bin", Data: data}}}
}

func TestAttachmentsOfAnySizeSurvive(t *testing.T) {
	const block = bytesPerLine * linesPerWrite
	for _, size := range []int{0, 1, 56, 57, 58, 114, block - 1, block, block + 1, 3*block + 2} {
		data := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{}).Read(data)
		var b bytes.Buffer
		if err := write(withAttachment(data), &b); err != nil {
			t.Fatalf("%d bytes: %v", size, err)
		}
		for line := range strings.Lines(b.String()) {
			if len(line) > 78 || !strings.HasSuffix(line, "\r\n") {
				t.Fatalf("%d bytes: invalid line %q", size, line)
			}
		}
		encoded := int64(b.Len())
		r, err := mail.CreateReader(&b)
		if err != nil {
			t.Fatal(err)
		}
		part, err := r.NextPart()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(part.Body); err != nil || !bytes.Equal(got, data) {
			t.Errorf("%d bytes: decoded %d other bytes, %v", size, len(got), err)
		}
		_, fits := withAttachment(data).Encode(encoded)
		if _, exceeds := withAttachment(data).Encode(encoded - 1); fits != nil || !errors.Is(exceeds, ErrTooLarge) {
			t.Errorf("%d bytes: at the limit %v, beyond it %v; want nil and ErrTooLarge", size, fits, exceeds)
		}
	}
}

func TestAttachmentsAreNotCopied(t *testing.T) {
	m := withAttachment(make([]byte, 8<<20))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := write(m, io.Discard)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; err != nil || allocated > 1<<20 {
		t.Errorf("writing an attachment of 8 MiB has allocated %d bytes, %v", allocated, err)
	}
}
