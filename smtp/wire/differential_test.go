package wire

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/textproto"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/smtp/smtptest"
)

// FuzzBesideTextproto compares our decoder with net/textproto. That also accepts line endings other than CRLF,
// so only input that we accept is compared. It must give the same content and end at the same octet.
func FuzzBesideTextproto(f *testing.F) {
	for _, d := range slices.Concat(good, bad) {
		if _, after, ok := strings.Cut(d.input, "DATA\r\n"); ok {
			f.Add([]byte(after), 3)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte, step int) {
		in := &reader{
			src:        &scripted{in: data, step: max(1, step%5000)},
			beforeRead: func() error { return nil }, buf: make([]byte, 8<<10),
		}
		d := newDotReader(in, 1<<20, 1<<20)
		content, err := io.ReadAll(d)
		if err != nil {
			return
		}
		theirs := textproto.NewReader(bufio.NewReaderSize(bytes.NewReader(data), 16))
		want, err := io.ReadAll(theirs.DotReader())
		if err != nil || !bytes.Equal(bytes.ReplaceAll(content, []byte("\r\n"), []byte("\n")), want) {
			t.Fatalf("we read %q, textproto %q, %v", content, want, err)
		}
		ours, _ := io.ReadAll(io.MultiReader(bytes.NewReader(slices.Clone(in.buffered())), in.src))
		rest, _ := io.ReadAll(theirs.R)
		if !bytes.Equal(ours, rest) {
			t.Fatalf("the input after the content is %q, want textproto's %q", ours, rest)
		}
	})
}

// Postfix accepts bare LF as a line ending. For input that we accept, it must get the same content and see no
// additional message.
func TestRepliesComparedWithPostfix(t *testing.T) {
	postfix := smtptest.StartPostfix(t, "")
	const streams = 100
	ours, clean, sent := map[int][]string{}, map[int]bool{}, 0
	random := rand.New(rand.NewPCG(1, 2))
	for n := range streams {
		stream := randomStream(random, n)
		b := &recorder{}
		o := testOptions(b)
		o.MaxErrors = 0
		replies, _ := runSession(stream, 1+random.IntN(100), o)
		for _, m := range b.all() {
			ours[n] = append(ours[n], bodyOf(strings.ReplaceAll(m.content, "\r\n", "\n")))
		}
		clean[n] = !strings.Contains(verdicts(replies), "fault") && !strings.Contains(replies, "521 ")
		sent += queuedBy(t, postfix.Address, stream)
	}
	theirs, accepted := map[int][]string{}, 0
	for _, content := range postfix.AwaitMessages(t, sent) {
		for n := range streams {
			if strings.Contains(content, fmt.Sprintf("X-Stream: %d\n", n)) {
				theirs[n] = append(theirs[n], bodyOf(content))
			}
		}
	}
	for n := range streams {
		accepted += len(ours[n])
		// Postfix disconnects a client whose content it reads as commands, so only we may see what follows an
		// end marker within the content.
		if clean[n] && !slices.Contains(theirs[n], ours[n][0]) {
			t.Errorf("stream %d: we accepted %q, Postfix %q", n, ours[n], theirs[n])
		}
		for _, content := range theirs[n] {
			if clean[n] && !slices.Contains(ours[n], content) {
				t.Errorf("stream %d: we accepted %q, Postfix %q", n, ours[n], theirs[n])
			}
		}
	}
	if accepted < streams/4 {
		t.Errorf("only %d messages were accepted, too few for a meaningful comparison", accepted)
	}
}

// randomStream generates a session of one or two messages with random lines, line endings and dots. Some have
// invalid line endings.
func randomStream(random *rand.Rand, n int) string {
	pieces := []string{"\r\n", "\r\n", ".", "..", "a", "text", ".\r\n.", "\r\n..\r\n", "\r\n.x", " ", strings.Repeat("y", 200)}
	if n%2 == 1 {
		pieces = append(pieces, "\n", "\r", "\n.\n", "\r.\r\n", "\n.\r\n", "\r\n.\n", "\r\n.\r", "\r\r\n")
	}
	var b strings.Builder
	b.WriteString("EHLO x\r\n")
	for range 1 + random.IntN(2) {
		fmt.Fprintf(&b, "MAIL FROM:<a@example.org>\r\nRCPT TO:<b@them.example>\r\nDATA\r\nX-Stream: %d\r\n\r\n", n)
		for range random.IntN(12) {
			b.WriteString(pieces[random.IntN(len(pieces))])
		}
		b.WriteString("\r\n.\r\n")
	}
	return b.String() + "RSET\r\nQUIT\r\n"
}

func bodyOf(content string) string {
	_, body, _ := strings.Cut(content, "\n\n")
	return body
}

// queuedBy plays a stream to a server and returns the number of accepted messages.
func queuedBy(t *testing.T, address, stream string) int {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(30 * time.Second))
	if _, err := io.WriteString(conn, stream); err != nil {
		t.Fatal(err)
	}
	replies, err := io.ReadAll(conn)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(replies), "queued as")
}
