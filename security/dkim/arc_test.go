package dkim

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/mail/header"
	"quorumta/security/dkim/dkimtest"
)

const message = "Authentication-Results: mx.example.org; spf=pass smtp.mailfrom=a@example.net;\r\n\tdkim=pass (one; two) header.d=example.net\r\n" +
	"Authentication-Results: elsewhere.example; dkim=fail\r\n" +
	"From: Ann <a@example.net>\r\nTo: b@example.org\r\nSubject:  hello \r\nDate: Mon, 2 Jan 2006 15:04:05 -0700\r\nMessage-ID: <1@example.net>\r\n\r\n" +
	"Hello  there. \r\n\r\n"

// relay seals with a key of its own.
type relay struct {
	Signature
	pem    []byte
	record string
}

func newRelay(t *testing.T, domain string, small bool) *relay {
	t.Helper()
	r := &relay{}
	if small {
		public, private, err := ed25519.GenerateKey(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		der, _ := x509.MarshalPKCS8PrivateKey(private)
		r.pem = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
		r.record = "v=DKIM1; k=ed25519; p=" + base64.StdEncoding.EncodeToString(public)
	} else {
		private, err := rsa.GenerateKey(rand.Reader, 2048)
		if err != nil {
			t.Fatal(err)
		}
		r.pem = pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(private)})
		public, _ := x509.MarshalPKIXPublicKey(&private.PublicKey)
		r.record = "v=DKIM1; k=rsa; p=" + base64.StdEncoding.EncodeToString(public)
	}
	key, err := ParseKey(r.pem)
	if err != nil {
		t.Fatal(err)
	}
	r.Signature = Signature{
		Domain: domain, Selector: "arc", Key: key, Canon: CanonPair{Header: Relaxed, Body: Relaxed},
		Sign: append(DefaultSign(), DefaultOversign()...),
	}
	return r
}

type world map[string]string

func names(relays ...*relay) world {
	w := world{}
	for _, r := range relays {
		w[RecordName("arc", r.Domain)] = r.record
	}
	return w
}

func (w world) lookup(_ context.Context, name string) ([]string, error) {
	if record, ok := w[name]; ok {
		return []string{record}, nil
	}
	return nil, fmt.Errorf("%s: %w", name, ErrNoRecord)
}

func parse(t *testing.T, text string) (header.Header, string) {
	t.Helper()
	r := bufio.NewReader(strings.NewReader(text))
	h, err := header.Read(r, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	body, _ := io.ReadAll(r)
	return h, string(body)
}

func sum(f Canonicalization, body string) []byte {
	b := NewBodyHasher(f)
	_, _ = io.WriteString(b, body)
	return b.Sum()
}

func (w world) status(t *testing.T, text string) (ChainStatus, error) {
	t.Helper()
	h, body := parse(t, text)
	c := ReadChain(h)
	form, _ := c.BodyCanonicalization()
	s, reason, err := c.Verify(t.Context(), h, sum(form, body), w.lookup, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return s, reason
}

// seal puts the relay's set before the text.
func (w world) seal(t *testing.T, r *relay, text string) string {
	t.Helper()
	h, body := parse(t, text)
	c := ReadChain(h)
	found, _ := w.status(t, text)
	set, err := c.Seal(h, found, sum(r.Canon.Body, body), "mx.example.org", TrustedAuthResults(h, []string{"mx.example.org"}), r.Signature, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSuffix(string(set.Bytes()), "\r\n") + text
}

// dkimpy returns a Python interpreter that has the modules for dkimpy's ARC commands.
func dkimpy(t *testing.T) string {
	t.Helper()
	testenv.RequireProgram(t, "python3-dkim", "/usr/bin/arcverify")
	return testenv.RequirePython(t, "python3-dkim, python3-authres and python3-dnspython", "dkim", "authres", "dns")
}

func (w world) arcverify(t *testing.T, text string) string {
	t.Helper()
	out, err := dkimtest.Run(t, w, []byte(text), dkimpy(t), "/usr/bin/arcverify")
	if err != nil && !strings.Contains(out, "arc verification") {
		t.Fatal(err, out)
	}
	return out
}

// Both implementations verify each step of a chain that we, dkimpy and then we again have sealed.
func TestChainWithDkimpy(t *testing.T) {
	one, two, three := newRelay(t, "one.example", false), newRelay(t, "two.example", false), newRelay(t, "three.example", false)
	w := names(one, two, three)
	if s, reason := w.status(t, message); s != ChainNone {
		t.Fatalf("status of the unsealed message = %s, %v; want none", s, reason)
	}
	text := w.seal(t, one, message)
	check := func(name string) {
		t.Helper()
		if s, reason := w.status(t, text); s != ChainPass {
			t.Errorf("after seal %s: Verify() = %s, %v; want pass", name, s, reason)
		}
		if out := w.arcverify(t, text); !strings.Contains(out, "cv=b'pass'") {
			t.Errorf("after seal %s: dkimpy printed %s, want cv=pass", name, out)
		}
	}
	check("one")
	if !strings.Contains(text, "ARC-Authentication-Results: i=1; mx.example.org;\r\n\tarc=none;\r\n\tspf=pass smtp.mailfrom=a@example.net;\r\n\tdkim=pass (one; two) header.d=example.net\r\n") {
		t.Errorf("unexpected ARC-Authentication-Results in: %s", text)
	}
	key := filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(key, two.pem, 0o600); err != nil {
		t.Fatal(err)
	}
	theirs, err := dkimtest.Run(t, w, []byte("Authentication-Results: mx.two.example; arc=pass\r\n"+text),
		dkimpy(t), "/usr/bin/arcsign", "arc", "two.example", key, "mx.two.example")
	if err != nil {
		t.Fatal(err, theirs)
	}
	// Run trims the output. Both canonicalizations ignore trailing empty lines.
	text = theirs + "\r\n"
	if !strings.HasPrefix(text, "ARC-Seal: i=2; cv=pass;") {
		t.Fatalf("want dkimpy's seal with i=2 and cv=pass, got: %.300s", text)
	}
	check("two")
	text = w.seal(t, three, text)
	if !strings.Contains(text, "ARC-Seal: i=3;") || !strings.Contains(text, "cv=pass; d=three.example") {
		t.Errorf("want a third seal with cv=pass, got: %.600s", text)
	}
	check("three")
}

func TestEd25519ChainWithMixedCanonicalization(t *testing.T) {
	one, two := newRelay(t, "one.example", true), newRelay(t, "two.example", true)
	one.Canon = CanonPair{Header: Simple, Body: Simple}
	w := names(one, two)
	text := w.seal(t, two, w.seal(t, one, message))
	if s, reason := w.status(t, text); s != ChainPass {
		t.Errorf("Verify() = %s, %v; want pass", s, reason)
	}
}

func TestBrokenChains(t *testing.T) {
	one, two := newRelay(t, "one.example", true), newRelay(t, "two.example", true)
	w := names(one, two)
	good := w.seal(t, two, w.seal(t, one, message))
	cut := func(text, name string, instance int) string {
		h, body := parse(t, text)
		h = slices.DeleteFunc(h, func(f header.Field) bool {
			return f.Is(name) && strings.Contains(string(f), fmt.Sprintf("i=%d;", instance))
		})
		return string(h.Bytes()) + body
	}
	for name, text := range map[string]string{
		"body":            strings.Replace(good, "Hello", "Hullo", 1),
		"field":           strings.Replace(good, "Subject:  hello", "Subject:  hallo", 1),
		"results":         strings.Replace(good, "arc=none", "arc=pass", 1),
		"no first seal":   cut(good, arcSealName, 1),
		"no results":      cut(good, arcResultsName, 2),
		"no signature":    cut(good, arcMessageSignatureName, 2),
		"a gap":           cut(cut(cut(good, arcSealName, 1), arcMessageSignatureName, 1), arcResultsName, 1),
		"twice":           "ARC-Seal: i=1; cv=none\r\n" + good,
		"instance":        strings.Replace(good, "ARC-Seal: i=2", "ARC-Seal: i=51", 1),
		"no tags":         strings.Replace(good, "ARC-Seal: i=2", "ARC-Seal: nothing; i=2", 1),
		"cv of the first": strings.Replace(good, "cv=none", "cv=pass", 1),
		"a tag h":         strings.Replace(good, "ARC-Seal: i=2;", "ARC-Seal: i=2; h=From;", 1),
		"half a body":     strings.Replace(good, "ARC-Message-Signature: i=2;", "ARC-Message-Signature: i=2; l=3;", 1),
		"expired":         strings.Replace(good, "ARC-Message-Signature: i=2;", "ARC-Message-Signature: i=2; x=100;", 1),
		"another key":     strings.Replace(good, "d=two.example", "d=one.example", 1),
		"no key":          strings.Replace(good, "d=two.example", "d=none.example", 1),
		"no name":         strings.Replace(good, "d=two.example", "d=two..example", 1),
	} {
		if text == good {
			t.Fatalf("%s: the test case did not modify the message", name)
		}
		s, reason := w.status(t, text)
		if s != ChainFail || reason == nil {
			t.Errorf("%s: Verify() = %s, %v; want fail with a reason", name, s, reason)
		}
	}
}

// A broken chain is sealed once with cv=fail, and never again.
func TestBrokenIsSealedOnce(t *testing.T) {
	one, two := newRelay(t, "one.example", false), newRelay(t, "two.example", false)
	w := names(one, two)
	text := w.seal(t, two, strings.Replace(w.seal(t, one, message), "Hello", "Hullo", 1))
	if !strings.Contains(text, "cv=fail; d=two.example") {
		t.Errorf("want a seal with cv=fail, got: %.600s", text)
	}
	if s, _ := w.status(t, text); s != ChainFail {
		t.Errorf("Verify() = %s, want fail", s)
	}
	if out := w.arcverify(t, text); !strings.Contains(out, "ARC-Seal[2] reported failure, the chain is terminated") {
		t.Errorf("dkimpy printed %s, want a terminated chain", out)
	}
	h, _ := parse(t, text)
	if c := ReadChain(h); c.Sealable() {
		t.Error("Sealable() = true after cv=fail")
	}
	h, _ = parse(t, "ARC-Seal: i=50; cv=pass\r\n"+message)
	if c := ReadChain(h); c.Sealable() {
		t.Error("Sealable() = true for a chain of 50 sets")
	}
}

func TestKeyLookupFailureIsTemporary(t *testing.T) {
	one := newRelay(t, "one.example", true)
	text := names(one).seal(t, one, message)
	h, body := parse(t, text)
	c := ReadChain(h)
	lost := errors.New("no answer")
	_, reason, err := c.Verify(t.Context(), h, sum(Relaxed, body), func(context.Context, string) ([]string, error) { return nil, lost }, time.Now())
	if !errors.Is(err, lost) || reason != nil {
		t.Errorf("Verify() reason = %v, error = %v; want only the lookup error", reason, err)
	}
}

func FuzzRead(f *testing.F) {
	f.Add("ARC-Seal: i=1; cv=none\r\nARC-Message-Signature: i=1; c=relaxed; h=From; b=x\r\nARC-Authentication-Results: i=1; x\r\n\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		h, err := header.Read(bufio.NewReader(strings.NewReader(text)), 1<<20)
		if err != nil {
			return
		}
		c := ReadChain(h)
		c.BodyCanonicalization()
		if s, _, err := c.Verify(t.Context(), h, nil, world{}.lookup, time.Time{}); s == ChainPass || err != nil {
			t.Errorf("Verify(%q) = %s, %v; want neither a pass nor an error", text, s, err)
		}
		TrustedAuthResults(h, []string{"x"})
	})
}
