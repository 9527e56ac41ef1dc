package outgoing

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"quorumta/delivery/egress"
	"quorumta/mail"
	"quorumta/mail/header"
)

// edits returns header edits that prepend one field and remove another.
func edits(t *testing.T, content string, add header.Field, remove string) []mail.HeaderEdit {
	t.Helper()
	var from, to header.Header
	for line := range strings.Lines(content[:strings.Index(content, "\r\n\r\n")+2]) {
		from = append(from, header.Field(line))
	}
	to = header.Header{add}
	for _, f := range from {
		if !f.Is(remove) {
			to = append(to, f)
		}
	}
	all := header.Diff(from, to)
	if len(all) != 2 {
		t.Fatalf("header.Edits() = %v, want 2 edits", all)
	}
	return all
}

func TestEditsApplyBeforeConversionAndSigning(t *testing.T) {
	dir, record := keys(t)
	r := &Rules{Signers: []Signer{signer(t, dir)}}
	const top = "From: A <a@corp.example>\r\nSubject: x\r\nX-Inside: secret\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n\r\n"
	for name, body := range map[string]string{"small": "Gr\u00fc\u00dfe\r\n", "large": strings.Repeat("Gr\u00fc\u00dfe\r\n", 20000)} {
		t.Run(name, func(t *testing.T) {
			s := &store{content: top + body}
			for _, sevenBit := range []bool{false, true} {
				l := s.letter()
				l.Edit(edits(t, s.content, "X-Spam: yes\r\n", "X-Inside"))
				if err := l.Convert(sevenBit, egress.Conversion{}); err != nil {
					t.Fatal(err)
				}
				l.Remove = []string{"subject"}
				f, got := form(t, r, l)
				if f.Signatures != 1 || strings.Count(got, "X-Spam: yes\r\n") != 1 || strings.Contains(got, "X-Inside") || strings.Contains(got, "Subject: x") {
					t.Errorf("got %d signatures, want 1, with X-Spam added and X-Inside and Subject removed:\n%.800s", f.Signatures, got)
				}
				if found := verify(t, got, record); len(found) != 1 {
					t.Errorf("verified %d signatures, want 1", len(found))
				}
				if !sevenBit && f.Size != int64(len(got)) {
					t.Errorf("content has %d bytes, but Size = %d", len(got), f.Size)
				}
			}
			l := s.letter()
			l.Edit(edits(t, s.content, "X-Spam: yes\r\n", "X-Inside"))
			want := "X-Spam: yes\r\n" + strings.Replace(s.content, "X-Inside: secret\r\n", "", 1)
			if _, got := prepare(t, nil, l); got != want {
				t.Errorf("without rules, want only the edits applied; got\n%.800s", got)
			}
		})
	}
	l := (&store{content: top}).letter()
	lost := errors.New("lost")
	l.Open = func() (io.ReadCloser, error) { return nil, lost }
	l.Edit(edits(t, top, "X-Spam: yes\r\n", "X-Inside"))
	if _, err := l.Open(); !errors.Is(err, lost) {
		t.Errorf("Open() = %v, want the store's error", err)
	}
}

func TestARCChainIsVerifiedBeforeEdits(t *testing.T) {
	dir, record := keys(t)
	sealer := Sealer{Signer: signer(t, dir), Servers: []string{"mx.corp.example"}}
	sealer.Lookup = func(context.Context, string) ([]string, error) { return []string{record}, nil }
	sealer.If, sealer.Domain, sealer.Sign = nil, text(t, `"corp.example"`), []string{"Subject"}
	r := &Rules{Sealers: []Sealer{sealer}}
	_, arrived := prepare(t, r, (&store{content: "From: A <a@corp.example>\r\nSubject: x\r\n\r\nHello.\r\n"}).letter())
	at := uint32(strings.Index(arrived, "Subject: x"))
	l := (&store{content: arrived}).letter()
	l.Edit([]mail.HeaderEdit{{Offset: at, RemoveLength: 12, RemovePrefix: "Subject", Insert: "Subject: [spam] x\r\n"}})
	f, got := prepare(t, r, l)
	if f.BrokenChain != nil || !strings.Contains(got, "i=2;") || !strings.Contains(got, "cv=pass") || !strings.Contains(got, "Subject: [spam] x\r\n") {
		t.Errorf("BrokenChain = %v, want nil and a second set with cv=pass over the edited message:\n%s", f.BrokenChain, got)
	}
}
