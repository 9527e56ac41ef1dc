package outgoing

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	msgauth "github.com/emersion/go-msgauth/dkim"

	"quorumta/delivery/egress"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/security/dkim"
	"quorumta/security/returnpath"
)

const content = "Received: x\r\nFrom: A <a@corp.example>\r\nBcc: secret@x.example\r\nSubject: one\r\n two\r\nX-Spam-Score: 1\r\n\r\nHello.\r\n"

// store serves fixed content and counts how often it is opened.
type store struct {
	content string
	opened  int
}

func (s *store) open() (io.ReadCloser, error) {
	s.opened++
	return io.NopCloser(iotest.DataErrReader(iotest.HalfReader(strings.NewReader(s.content)))), nil
}

func (s *store) letter() Input {
	c, _ := s.open()
	return Input{
		Content: c, Open: s.open, Size: int64(len(s.content)), Now: time.Now(),
		PolicyInput: &policy.Input{Sender: mail.Address{Local: "a", Domain: "corp.example"}},
	}
}

// prepare is like form, and also checks that Size is exact.
func prepare(t *testing.T, r *Rules, l Input) (Prepared, string) {
	t.Helper()
	f, got := form(t, r, l)
	if int64(len(got)) != f.Size {
		t.Errorf("content has %d bytes, but Size = %d", len(got), f.Size)
	}
	return f, got
}

func form(t *testing.T, r *Rules, l Input) (Prepared, string) {
	t.Helper()
	f, err := r.Prepare(t.Context(), l)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	got, err := io.ReadAll(f.Content)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		again, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		more, err := io.ReadAll(again)
		if err != nil || !bytes.Equal(got, more) {
			t.Errorf("Open() (error %v) yields\n%s\nwant\n%s", err, more, got)
		}
		_ = again.Close()
	}
	return f, string(got)
}

func TestContentIsUntouchedWithoutMatchingRules(t *testing.T) {
	s := &store{content: content}
	never := compile(t, `sender.domain == "other.example"`)
	for name, r := range map[string]*Rules{"nil": nil, "empty": {}, "not for it": {Signers: []Signer{{If: never}}}} {
		l := s.letter()
		f, err := r.Prepare(t.Context(), l)
		if err != nil || f.Content != l.Content {
			t.Errorf("%s: Prepare() replaced the content reader (error %v)", name, err)
		}
		l = s.letter()
		l.TopFields = "traceparent: x\r\n"
		if _, got := prepare(t, r, l); got != l.TopFields+content {
			t.Errorf("%s: content = %q, want Top followed by the original", name, got)
		}
	}
}

func TestFieldsAddedAndRemoved(t *testing.T) {
	s := &store{content: content}
	l := s.letter()
	l.TopFields = "traceparent: x\r\n"
	l.Remove = []string{"bcc", "X-Spam-*", "x-new"}
	l.Add = []string{"X-New: one\r\nBcc: evil@x.example", "X-Name: J\u00f6rg", "no name", "B@d name: x", "X-End: last\r\n\r\nbody"}
	const want = "traceparent: x\r\nReceived: x\r\nFrom: A <a@corp.example>\r\nSubject: one\r\n two\r\n" +
		"X-New: one\r\n\tBcc: evil@x.example\r\nX-Name: =?utf-8?q?J=C3=B6rg?=\r\nX-End: last\r\n\tbody\r\n\r\nHello.\r\n"
	if _, got := prepare(t, nil, l); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	l = s.letter()
	l.UTF8, l.Add = true, []string{"X-Name: J\u00f6rg", "Reply-To: j\u00f6rg@x.example"}
	if _, got := prepare(t, nil, l); !strings.Contains(got, "X-Name: =?utf-8?q?J=C3=B6rg?=\r\nReply-To: j\u00f6rg@x.example\r\n\r\n") {
		t.Errorf("want X-Name encoded and the UTF-8 address kept; got\n%s", got)
	}
}

func compile(t *testing.T, expr string) *policy.Condition {
	t.Helper()
	c, err := env(t).Condition(expr, SignerVariableGroups()...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func text(t *testing.T, expr string) *policy.Text {
	t.Helper()
	c, err := env(t).Text(expr, SignerVariableGroups()...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func env(t *testing.T) *policy.Env {
	t.Helper()
	e, err := policy.NewEnv(nil, map[string][]string{"ours": {"corp.example"}})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// keys writes a key for corp.example and returns its directory and its DNS record.
func keys(t *testing.T) (dir, record string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	dir = t.TempDir()
	block := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	if err := os.WriteFile(filepath.Join(dir, "corp.example.pem"), block, 0o600); err != nil {
		t.Fatal(err)
	}
	return dir, "v=DKIM1; k=ed25519; p=" + base64.StdEncoding.EncodeToString(public)
}

func signer(t *testing.T, dir string) Signer {
	return Signer{
		Name: "ours", If: compile(t, `from.domain in lists.ours`), Directory: dir,
		Keys:     dkim.NewKeyFileCache(dkim.ParseKey, time.Now, func(string, error) {}),
		Selector: text(t, `"s1"`), Key: text(t, `from.domain + ".pem"`),
		Canon: dkim.CanonPair{Header: dkim.Relaxed, Body: dkim.Relaxed}, Oversign: dkim.DefaultOversign(),
	}
}

func verify(t *testing.T, signed, record string) []*msgauth.Verification {
	t.Helper()
	found, err := msgauth.VerifyWithOptions(strings.NewReader(signed), &msgauth.VerifyOptions{
		LookupTXT: func(string) ([]string, error) { return []string{record}, nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range found {
		if v.Err != nil {
			t.Errorf("signature of %s does not verify: %v", v.Domain, v.Err)
		}
	}
	return found
}

func TestEachMatchingSignerAddsAValidSignature(t *testing.T) {
	dir, record := keys(t)
	one := signer(t, dir)
	two := signer(t, dir)
	two.Domain, two.Identity, two.Canon.Body = text(t, `"MAIL." + from.domain`), text(t, `"x@mail.corp.example"`), dkim.Simple
	other := signer(t, dir)
	other.If = compile(t, `from.domain == "other.example"`)
	r := &Rules{Signers: []Signer{one, two, other}}
	for name, body := range map[string]string{"small": "Hello.\r\n", "large": strings.Repeat("Hello, hello.\r\n", 10000), "none": ""} {
		t.Run(name, func(t *testing.T) {
			s := &store{content: "From: A <a@CORP.example>\r\nSubject: x\r\nBcc: b@x.example\r\n\r\n" + body}
			l := s.letter()
			l.TopFields, l.Remove, l.Add = "traceparent: x\r\n", []string{"Bcc"}, []string{"X-Added: here"}
			f, got := prepare(t, r, l)
			if f.Signatures != 2 || !strings.HasPrefix(got, l.TopFields+"DKIM-Signature: ") || strings.Contains(got, "Bcc:") {
				t.Errorf("got %d signatures, want 2 after Top and no Bcc:\n%.500s", f.Signatures, got)
			}
			found := verify(t, got, record)
			if len(found) != 2 || found[0].Domain != "corp.example" || found[1].Domain != "mail.corp.example" {
				t.Errorf("verified %+v, want corp.example and mail.corp.example", found)
			}
			if name == "small" && s.opened != 1 {
				t.Errorf("a small message was opened %d times, want 1", s.opened)
			}
		})
	}
}

func TestMessageIsUnsignedWithoutAuthorOrKey(t *testing.T) {
	dir, _ := keys(t)
	missing := signer(t, dir)
	missing.Key, missing.Optional = text(t, `"none.pem"`), true
	nameless := signer(t, dir)
	nameless.Key, nameless.Optional = text(t, `""`), true
	for name, c := range map[string]struct {
		signer  Signer
		content string
	}{
		"another author": {signer(t, dir), "From: a@other.example\r\n\r\nx\r\n"},
		"no author":      {signer(t, dir), "Subject: x\r\n\r\nx\r\n"},
		"no header":      {signer(t, dir), "\r\nx\r\n"},
		"optional":       {missing, content},
		"without a name": {nameless, content},
	} {
		s := &store{content: c.content}
		if f, got := prepare(t, &Rules{Signers: []Signer{c.signer}}, s.letter()); got != c.content || f.Signatures != 0 {
			t.Errorf("%s: content = %q, want it unchanged and unsigned", name, got)
		}
	}
	always := signer(t, dir)
	always.If, always.Domain, always.Key = nil, text(t, `"corp.example"`), text(t, `"corp.example.pem"`)
	s := &store{content: "Subject: x\r\n\r\nx\r\n"}
	if f, got := prepare(t, &Rules{Signers: []Signer{always}}, s.letter()); got != s.content || f.Signatures != 0 {
		t.Errorf("a message without From is signed: %q", got)
	}
}

func TestSigningErrorsBecomeRefusals(t *testing.T) {
	dir, _ := keys(t)
	with := func(change func(*Signer)) *Rules {
		s := signer(t, dir)
		change(&s)
		return &Rules{Signers: []Signer{s}}
	}
	long := &store{content: "From: a@corp.example\r\nX: " + strings.Repeat("x", maxHeaderBytes) + "\r\n\r\nx\r\n"}
	for name, c := range map[string]struct {
		rules *Rules
		store *store
		code  int
	}{
		"no key":          {with(func(s *Signer) { s.Key = text(t, `"none.pem"`) }), &store{content: content}, 451},
		"out of folder":   {with(func(s *Signer) { s.Key, s.Optional = text(t, `"x/../../outside.pem"`), true }), &store{content: content}, 451},
		"bad selector":    {with(func(s *Signer) { s.Selector = text(t, `"a;b"`) }), &store{content: content}, 451},
		"bad domain":      {with(func(s *Signer) { s.Domain = text(t, `"a b.example"`) }), &store{content: content}, 451},
		"fails at run":    {with(func(s *Signer) { s.If = compile(t, `from.domain.substring(100) == ""`) }), &store{content: content}, 451},
		"endless header":  {with(func(*Signer) {}), long, 554},
		"key is a folder": {with(func(s *Signer) { s.Key, s.Optional = text(t, `"."`), true }), &store{content: content}, 451},
	} {
		_, err := c.rules.Prepare(t.Context(), c.store.letter())
		var refusal *PrepareError
		if !errors.As(err, &refusal) || refusal.Reply.Code != c.code {
			t.Errorf("%s: Prepare() = %v, want a Refusal with code %d", name, err, c.code)
		}
	}
	broken := &store{content: content}
	l := broken.letter()
	lost := errors.New("lost")
	l.Content = io.MultiReader(strings.NewReader(content[:105]), iotest.ErrReader(lost))
	var refusal *PrepareError
	if _, err := with(func(*Signer) {}).Prepare(t.Context(), l); !errors.Is(err, lost) || errors.As(err, &refusal) {
		t.Errorf("Prepare() with an unreadable body = %v, want the read error and no Refusal", err)
	}
	l.Content = iotest.ErrReader(lost)
	if _, err := with(func(*Signer) {}).Prepare(t.Context(), l); !errors.Is(err, lost) || errors.As(err, &refusal) {
		t.Errorf("Prepare() with an unreadable header = %v, want the read error and no Refusal", err)
	}
}

func TestSRSAppliesToForwardedMail(t *testing.T) {
	r := &Rules{ReturnPaths: &returnpath.Rules{
		SRS: &returnpath.SRSRewriter{Domain: "srs.example", Secrets: [][]byte{[]byte("s")}, HashLength: 4, MaxAgeDays: 21, Separator: '='},
		// The condition sees the reverse-path chosen by routing, not the original sender.
		SRSIf: compile(t, `sender.address == "errors@corp.example"`),
	}}
	s := &store{content: content}
	for _, c := range []struct {
		from      string
		forwarded bool
		want      string
	}{{"errors", true, "SRS0="}, {"errors", false, "errors"}, {"a", true, "a"}} {
		l := s.letter()
		l.From, l.Forwarded = mail.Address{Local: c.from, Domain: "corp.example"}, c.forwarded
		f, got := prepare(t, r, l)
		if !strings.HasPrefix(f.From.Local, c.want) || got != content {
			t.Errorf("case %+v: reverse-path = %s, want the given prefix and unchanged content", c, f.From)
		}
		plain := s.letter()
		plain.From, plain.Forwarded = l.From, c.forwarded
		if f, _ := prepare(t, nil, plain); f.From != plain.From {
			t.Errorf("reverse-path without rules = %s, want it unchanged", f.From)
		}
	}
	local := s.letter()
	local.From, local.Forwarded, local.FinalDelivery = mail.Address{Local: "errors", Domain: "corp.example"}, true, true
	if f, _ := prepare(t, r, local); f.From != local.From {
		t.Errorf("reverse-path for final delivery = %s, want it unchanged", f.From)
	}
	if !r.RewritesForwarded() || (*Rules)(nil).RewritesForwarded() || (&Rules{}).RewritesForwarded() {
		t.Error("Forwards() must be true only with SRS rules")
	}
	r.ReturnPaths.SRSIf = compile(t, `sender.domain.substring(100) == ""`)
	l := s.letter()
	l.From, l.Forwarded = mail.Address{Local: "a", Domain: "corp.example"}, true
	var refusal *PrepareError
	if _, err := r.Prepare(t.Context(), l); !errors.As(err, &refusal) || refusal.Reply.Code != 451 {
		t.Errorf("Prepare() with a failing condition = %v, want a Refusal with code 451", err)
	}
}

// The chain is verified as it arrived, and sealed after our signature is added and fields are removed.
func TestSealCoversOutgoingMessage(t *testing.T) {
	dir, record := keys(t)
	lookup := func(context.Context, string) ([]string, error) { return []string{record}, nil }
	sealer := Sealer{Signer: signer(t, dir), Servers: []string{"mx.corp.example", "filter.example"}, Lookup: lookup}
	sealer.If, sealer.Domain = nil, text(t, `"corp.example"`)
	sealer.Sign, sealer.Oversign = append([]string{"DKIM-Signature"}, dkim.DefaultOversign()...), nil
	other := sealer
	other.Name, other.Key = "second", text(t, `"none.pem"`) // never used, because the first match wins
	r := &Rules{Signers: []Signer{signer(t, dir)}, Sealers: []Sealer{sealer, other}}
	for name, body := range map[string]string{"small": "Hello.\r\n", "large": strings.Repeat("Hello, hello.\r\n", 10000)} {
		text := "Authentication-Results: filter.example; spf=pass smtp.mailfrom=x\r\nFrom: A <a@corp.example>\r\nSubject: x\r\nBcc: b@x.example\r\n\r\n" + body
		for hop := 1; hop <= 3; hop++ {
			s := &store{content: text}
			l := s.letter()
			if hop == 2 {
				l.Remove = []string{"Subject", "bcc"} // breaks the first hop's signature
			}
			f, got := prepare(t, r, l)
			if f.BrokenChain != nil || !strings.HasPrefix(got, fmt.Sprintf("ARC-Seal: i=%d;", hop)) {
				t.Fatalf("%s, hop %d: BrokenChain = %v, want nil and a new ARC-Seal first: %.300s", name, hop, f.BrokenChain, got)
			}
			if !strings.Contains(got, fmt.Sprintf("ARC-Authentication-Results: i=%d; mx.corp.example;\r\n\tarc=%s;\r\n\tspf=pass",
				hop, map[bool]string{true: "none", false: "pass"}[hop == 1])) {
				t.Errorf("%s, hop %d: wrong ARC-Authentication-Results in %.1500s", name, hop, got)
			}
			h, err := header.Read(bufio.NewReader(strings.NewReader(got)), maxHeaderBytes)
			if err != nil {
				t.Fatal(err)
			}
			chain := dkim.ReadChain(h)
			sum := dkim.NewBodyHasher(dkim.Relaxed)
			_, _ = io.WriteString(sum, body)
			if status, reason, err := chain.Verify(t.Context(), h, sum.Sum(), lookup, time.Now()); status != dkim.ChainPass || err != nil {
				t.Errorf("%s, hop %d: Verify() = %s, %v, %v, want pass", name, hop, status, reason, err)
			}
			text = got
		}
		s := &store{content: strings.Replace(text, "Hello", "Hullo", 1)}
		if f, got := prepare(t, r, s.letter()); f.BrokenChain == nil || !strings.Contains(got, "cv=fail") {
			t.Errorf("%s: a broken chain is sealed as a good one", name)
		}
		lost := *r
		lost.Sealers = []Sealer{sealer}
		lost.Sealers[0].Lookup = func(context.Context, string) ([]string, error) { return nil, errors.New("no answer") }
		s = &store{content: text}
		var refusal *PrepareError
		if _, err := lost.Prepare(t.Context(), s.letter()); !errors.As(err, &refusal) || refusal.Reply.Enhanced != "4.4.3" {
			t.Errorf("%s: Prepare() without DNS = %v, want a Refusal with 4.4.3", name, err)
		}
	}
	s := &store{content: "Subject: x\r\n\r\nx\r\n"}
	if _, got := prepare(t, r, s.letter()); got != s.content {
		t.Errorf("a message without From became %q, want it unchanged", got)
	}
	l := (&store{content: content}).letter()
	l.Remove = []string{"From"}
	if f, got := prepare(t, r, l); strings.Contains(got, "ARC-") || f.Signatures != 0 {
		t.Errorf("a message whose From was removed became %q, want no seal or signature", got)
	}
}

// The seal reports the chain's state on arrival, although the conversion breaks earlier signatures.
func TestSealCoversConvertedMessage(t *testing.T) {
	dir, record := keys(t)
	lookup := func(context.Context, string) ([]string, error) { return []string{record}, nil }
	sealer := Sealer{Signer: signer(t, dir), Servers: []string{"mx.corp.example"}, Lookup: lookup}
	sealer.If, sealer.Domain = nil, text(t, `"corp.example"`)
	sealer.Sign = []string{"DKIM-Signature"}
	r := &Rules{Signers: []Signer{signer(t, dir)}, Sealers: []Sealer{sealer}}
	const top = "From: A <a@corp.example>\r\nSubject: x\r\nMIME-Version: 1.0\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: 8bit\r\n"
	long := "X-Long:" + strings.Repeat(" a", 600) + "\r\n" // folding does not affect a relaxed signature
	for name, c := range map[string]struct {
		text, changed string
		form          dkim.Canonicalization
		settings      egress.Conversion
	}{
		"small": {top + "\r\nGr\u00fc\u00dfe\r\n", "Content-Transfer-Encoding: quoted-printable\r\n", dkim.Relaxed, egress.Conversion{}},
		"large": {
			top + "\r\n" + strings.Repeat("Gr\u00fc\u00dfe, Gr\u00fc\u00dfe.\r\n", 10000),
			"Content-Transfer-Encoding: quoted-printable\r\n", dkim.Simple, egress.Conversion{},
		},
		"repairs": {
			long + top + "\r\n" + strings.Repeat("x", 3000) + "\r\n", "Content-Transfer-Encoding: quoted-printable\r\n",
			dkim.Simple, egress.Conversion{LongLines: egress.LinesRepair},
		},
	} {
		t.Run(name, func(t *testing.T) {
			first := *r
			first.Sealers = []Sealer{sealer}
			first.Sealers[0].Canon.Body = c.form
			_, arrived := prepare(t, &first, (&store{content: c.text}).letter())
			converted := func(content string) (Prepared, string) {
				l := (&store{content: content}).letter()
				if err := l.Convert(true, c.settings); err != nil {
					t.Fatal(err)
				}
				return form(t, r, l) // not prepare, because Size is only an estimate
			}
			f, got := converted(arrived)
			if f.BrokenChain != nil || !strings.HasPrefix(got, "ARC-Seal: i=2;") ||
				!strings.Contains(got[:200], "cv=pass") || !strings.Contains(got, c.changed) {
				t.Fatalf("BrokenChain = %v, want nil and a converted message with i=2 and cv=pass: %.2000s", f.BrokenChain, got)
			}
			in := bufio.NewReader(strings.NewReader(got))
			h, err := header.Read(in, maxHeaderBytes)
			if err != nil {
				t.Fatal(err)
			}
			body := dkim.NewBodyHasher(dkim.Relaxed)
			if _, err := in.WriteTo(body); err != nil {
				t.Fatal(err)
			}
			chain := dkim.ReadChain(h)
			if status, reason, err := chain.Verify(t.Context(), h, body.Sum(), lookup, time.Now()); status != dkim.ChainPass || err != nil {
				t.Errorf("Verify() of the outgoing message = %s, %v, %v, want pass", status, reason, err)
			}
			// A chain that was already broken stays broken.
			if f, got := converted(strings.Replace(arrived, "\r\n\r\n", "\r\n\r\nmore ", 1)); f.BrokenChain == nil || !strings.Contains(got, "cv=fail") {
				t.Error("a broken chain is sealed as a good one")
			}
			l := (&store{content: arrived}).letter()
			if err := l.Convert(true, c.settings); err != nil {
				t.Fatal(err)
			}
			if lost := errors.New("lost"); l.stored.open == nil {
				t.Error("Convert() did not convert the message")
			} else {
				for _, after := range []int{0, len(arrived) - 3} {
					l.Content, _ = l.Open()
					l.stored.open = func() (io.ReadCloser, error) {
						return io.NopCloser(io.MultiReader(strings.NewReader(arrived[:after]), iotest.ErrReader(lost))), nil
					}
					if _, err := r.Prepare(t.Context(), l); !errors.Is(err, lost) {
						t.Errorf("Prepare() with a read error after %d octets = %v, want that error", after, err)
					}
				}
			}
		})
	}
}

func TestRemovingARCFieldsRestartsOrFailsChain(t *testing.T) {
	dir, record := keys(t)
	lookup := func(context.Context, string) ([]string, error) { return []string{record}, nil }
	sealer := Sealer{Signer: signer(t, dir), Servers: []string{"mx.corp.example"}, Lookup: lookup}
	sealer.If, sealer.Domain = nil, text(t, `"corp.example"`)
	r := &Rules{Sealers: []Sealer{sealer}}
	_, arrived := prepare(t, r, (&store{content: content}).letter())
	for remove, want := range map[string]string{"ARC-*": "ARC-Seal: i=1;", "ARC-Message-Signature": ""} {
		l := (&store{content: arrived}).letter()
		l.Remove = []string{remove}
		f, got := prepare(t, r, l)
		if want == "" {
			if !strings.Contains(got, "cv=fail") || f.BrokenChain == nil {
				t.Errorf("without %s: BrokenChain = %v, want an error and cv=fail in\n%s", remove, f.BrokenChain, got)
			}
			continue
		}
		if !strings.HasPrefix(got, want) || !strings.Contains(got, "cv=none") || strings.Contains(got, "i=2") {
			t.Errorf("without %s: want a new chain with cv=none, got\n%s", remove, got)
		}
	}
}

func TestAuthorIsFirstValidFromAddress(t *testing.T) {
	for field, want := range map[header.Field]string{
		"From: A <a@X.example>, b@y.example\r\n":      "a@x.example",
		"From: nobody, broken@@x, c@z.example\r\n":    "c@z.example",
		"From: nobody\r\n":                            "",
		"To: a@x.example\r\n":                         "",
		"From: \"a b\"@x.example\r\n":                 `"a b"@x.example`,
		"From: (one)a(two)@(three)\r\n x.example\r\n": "a@x.example",
	} {
		if got := author(header.Header{field}).String(); got != want {
			t.Errorf("author(%q) = %q, want %q", field, got, want)
		}
	}
}
