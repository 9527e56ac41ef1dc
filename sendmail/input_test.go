package sendmail

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

// readContent returns the content that "sendmail c" makes of the input.
func readContent(t *testing.T, r io.Reader) (string, error) {
	t.Helper()
	m, err := parsed(t, "sendmail c").ReadMessage(r, ann, time.Now())
	if err != nil {
		return "", err
	}
	content, err := io.ReadAll(io.NewSectionReader(m.Content, 0, m.Content.Size()))
	return string(content), err
}

func TestInputIsIndependentOfReads(t *testing.T) {
	const want = "Subject: x\r\n\r\na\r\n.b\r\n"
	for _, input := range []string{"Subject: x\n\na\n.b", "Subject: x\na\r.b\n.", "Subject: x\r\n\r\na\r\n.b\r\n.\r\nc"} {
		for _, wrap := range []func(io.Reader) io.Reader{iotest.DataErrReader, iotest.OneByteReader, iotest.HalfReader} {
			if got, err := readContent(t, wrap(strings.NewReader(input))); got != want || err != nil {
				t.Errorf("%q: got %q, %v; want %q", input, got, err, want)
			}
		}
	}
}

func TestReadErrorDoesNotEndInput(t *testing.T) {
	const input = "Subject: x\r\n\r\na\r\n.b\r\n.\r"
	for n := range len(input) + 1 {
		r := io.MultiReader(strings.NewReader(input[:n]), iotest.ErrReader(errors.New("broken")))
		if got, err := readContent(t, r); err == nil {
			t.Errorf("an error after %q gave the message %q, want an error", input[:n], got)
		}
	}
}

// A terminal, or a program that keeps its pipe open, sends nothing after the final dot.
func TestNothingIsReadAfterFinalDot(t *testing.T) {
	for _, input := range []string{"Subject: x\n\na\n.\n", "Subject: x\r\n\r\na\r\n.\r\n"} {
		rest := strings.NewReader("more")
		_, err := readContent(t, io.MultiReader(strings.NewReader(input), rest))
		if err != nil || rest.Len() != len("more") {
			t.Errorf("%q: error %v and %d bytes unread, want no error and 4 bytes", input, err, rest.Len())
		}
	}
}

func TestBinaryInputIsEncodedOrRefused(t *testing.T) {
	const head = "MIME-Version: 1.0\nContent-Type: image/png\n"
	want := strings.ReplaceAll(head+"Content-Transfer-Encoding: base64\n\nYQANYgo=\n", "\n", "\r\n")
	if got, err := readContent(t, strings.NewReader(head+"\na\x00\rb\n")); got != want || err != nil {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if got, err := readContent(t, strings.NewReader(head+"\na\x00\n.\nb")); err == nil || !strings.Contains(err.Error(), "use -i") {
		t.Errorf("a lone dot in the data gave %q, %v; want the advice to use -i", got, err)
	}
}

// Only a dot that is alone on its line ends the message, wherever the buffers end.
func TestDotsInLongInput(t *testing.T) {
	body := strings.Repeat("a.b.\r\n..\r\n.c\r\n", 100_000)
	if got, err := readContent(t, strings.NewReader("Subject: x\r\n\r\n"+body+".\r\nrest")); err != nil || got != "Subject: x\r\n\r\n"+body {
		t.Errorf("got %d bytes, %v, want the body of %d bytes unchanged", len(got), err, len(body))
	}
}
