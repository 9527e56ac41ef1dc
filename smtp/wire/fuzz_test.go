package wire

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
)

// strict is the reference decoder for DATA. Content ends at the first CR LF . CR LF, and is valid only without
// bare CR, bare LF, NUL or overlong lines. rest is the input that follows.
func strict(in string, maxLine, maxSize int) (content, rest string, ended, valid bool) {
	raw, rest, ended := strings.Cut("\r\n"+in, "\r\n.\r\n")
	if !ended {
		return "", "", false, false
	}
	raw = strings.TrimPrefix(raw+"\r\n", "\r\n")
	var b strings.Builder
	for line := range strings.SplitAfterSeq(raw, "\r\n") {
		body := strings.TrimSuffix(line, "\r\n")
		if strings.ContainsAny(body, "\r\n\x00") {
			return "", rest, true, false
		}
		line = strings.TrimPrefix(line, ".")
		if len(line) > maxLine {
			return "", rest, true, false
		}
		b.WriteString(line)
	}
	return b.String(), rest, true, b.Len() <= maxSize
}

// FuzzDataNeverSmuggles compares the message after DATA with the reference decoder's, and checks that every
// further message appears in the input.
func FuzzDataNeverSmuggles(f *testing.F) {
	for _, d := range slices.Concat(good, bad) {
		if _, after, ok := strings.Cut(d.input, "DATA\r\n"); ok {
			f.Add([]byte(after), 3)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte, step int) {
		o := testOptions(nil)
		o.MaxErrors = 0
		b := &recorder{}
		o.Backend = b
		conn := &scripted{in: []byte(begin4 + "DATA\r\n" + string(data)), step: max(1, step%5000)}
		NewConn(context.Background(), conn, o).Serve()

		got := b.all()
		want, _, ended, valid := strict(string(data), o.MaxLineBytes, int(o.MaxMessageBytes))
		switch {
		case ended && valid && (len(got) == 0 || got[0].content != want):
			t.Fatalf("the sound message %q was not taken; taken: %q", want, got)
		case (!ended || !valid) && len(got) > 0 && got[0].from == "a@example.org" && got[0].content == want:
			t.Fatalf("invalid content was accepted: %q", got)
		}
		for i, m := range got {
			if i == 0 && ended && valid {
				continue
			}
			checkAppearsInInput(t, data, m.content)
		}
	})
}

// checkAppearsInInput checks that a further message appears in the input, framed for DATA or at least as a BDAT chunk.
func checkAppearsInInput(t *testing.T, data []byte, content string) {
	t.Helper()
	stuffed := strings.ReplaceAll("\r\n"+content, "\r\n.", "\r\n..")[2:]
	if bytes.Contains(data, []byte(stuffed+".\r\n")) || bytes.Contains(bytes.ToUpper(data), []byte("BDAT ")) {
		return
	}
	t.Fatalf("the message %q is not in the input %q", content, data)
}

// FuzzConnection sends arbitrary input. Nothing may panic or hang, accepted content must be valid, and the
// read size must not matter.
func FuzzConnection(f *testing.F) {
	for _, d := range slices.Concat(good, bad) {
		if len(d.input) < 5000 {
			f.Add([]byte(d.input), 1)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte, step int) {
		one, two := &recorder{}, &recorder{}
		replies1, _ := runSession(string(data), max(1, step%5000), testOptions(one))
		replies2, _ := runSession(string(data), 1<<20, testOptions(two))
		if !slices.EqualFunc(one.all(), two.all(), func(a, b recordedMessage) bool { return a.content == b.content && a.from == b.from }) {
			t.Fatalf("messages depend on the read size: %q, %q", one.all(), two.all())
		}
		if verdicts(replies1) != verdicts(replies2) {
			t.Fatalf("replies depend on the read size: %s, %s", codes(replies1), codes(replies2))
		}
		for _, m := range one.all() {
			for line := range strings.SplitAfterSeq(m.content, "\r\n") {
				if body := strings.TrimSuffix(line, "\r\n"); strings.ContainsAny(body, "\r\n\x00") {
					t.Fatalf("invalid content was accepted: %q", m.content)
				}
			}
		}
	})
}

// verdicts returns the reply codes with all content errors merged, because which of several is reported
// depends on how the octets arrive.
func verdicts(replies string) string {
	return strings.NewReplacer("550/5.5.2", "fault", "550/5.6.0", "fault", "552/5.3.4", "fault").Replace(codes(replies))
}
