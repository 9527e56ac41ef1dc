package dkim

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-msgauth/dkim"

	"quorumta/internal/testenv"
	"quorumta/mail/header"
	"quorumta/security/dkim/dkimtest"
)

// verifyAll returns the result of verifying each signature of a message. records maps DNS names to key
// records.
func verifyAll(t testing.TB, message []byte, records map[string]string, now time.Time) []error {
	t.Helper()
	r := bufio.NewReader(bytes.NewReader(message))
	h, err := header.Read(r, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	body, _ := io.ReadAll(r)
	var all []error
	for _, f := range h.All("DKIM-Signature") {
		s, err := ParseSignature(f)
		if err == nil {
			b := NewBodyHasher(s.BodyCanonicalization())
			_, _ = b.Write(body)
			var found []string
			if record, ok := records[RecordName(s.Selector, s.Domain)]; ok {
				found = []string{"unrelated", record}
			}
			err = s.Verify(h, b.Sum(), found, now)
		}
		all = append(all, err)
	}
	return all
}

func TestVerifyOwnSignatures(t *testing.T) {
	r, e := rsaPair(t, true), ed25519Pair(t)
	for name, message := range messages {
		for _, form := range forms {
			for i, err := range verifyAll(t, sign(t, message, signatures(r, e, form)...), records(r, e), time.Now()) {
				if err != nil {
					t.Errorf("%s, %s, signature %d: %v", name, form, i, err)
				}
			}
		}
	}
}

// Signatures by go-msgauth verify in all canonicalizations.
func TestVerifyGoMsgauthSignatures(t *testing.T) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	public, _ := x509.MarshalPKIXPublicKey(&private.PublicKey)
	records := map[string]string{"s._domainkey.example.org": "v=DKIM1; p=" + base64.StdEncoding.EncodeToString(public)}
	for name, message := range messages {
		if name == "long lines" || name == "large" {
			continue
		}
		for _, form := range forms {
			var signed bytes.Buffer
			err := dkim.Sign(&signed, strings.NewReader(message), &dkim.SignOptions{
				Domain: "example.org", Selector: "s", Signer: private,
				HeaderCanonicalization: dkim.Canonicalization(form.Header), BodyCanonicalization: dkim.Canonicalization(form.Body),
			})
			if err != nil {
				t.Fatal(err)
			}
			if got := verifyAll(t, signed.Bytes(), records, time.Now()); len(got) != 1 || got[0] != nil {
				t.Errorf("%s, %s: results = %v, want one valid signature", name, form, got)
			}
		}
	}
}

// signPart is a script that signs a message with dkimpy, using an l= tag.
const signPart = `
import dkim, sys
message, key = sys.stdin.buffer.read(), open(sys.argv[1], "rb").read()
sys.stdout.buffer.write(dkim.sign(message, b"s", b"example.org", key, length=True) + message)
`

// A signature with l= is valid only if it covers the whole body.
func TestVerifyDkimpy(t *testing.T) {
	python := testenv.RequirePython(t, "python3-dkim and python3-dnspython", "dkim", "dns")
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	key := filepath.Join(t.TempDir(), "key.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(private)})
	if err := os.WriteFile(key, text, 0o600); err != nil {
		t.Fatal(err)
	}
	public, _ := x509.MarshalPKIXPublicKey(&private.PublicKey)
	records := map[string]string{"s._domainkey.example.org": "k=rsa; t=y; p=" + base64.StdEncoding.EncodeToString(public)}
	out, err := dkimtest.Run(t, nil, []byte(messages["repeated"]), python, "-c", signPart, key)
	if err != nil {
		t.Fatal(err, out)
	}
	whole := out + "\r\n"
	if got := verifyAll(t, []byte(whole), records, time.Now()); len(got) != 1 || got[0] != nil {
		t.Errorf("results = %v, want one valid signature for:\n%s", got, whole)
	}
	if got := verifyAll(t, []byte(whole+"And buy this.\r\n"), records, time.Now()); len(got) != 1 || !errors.Is(got[0], ErrPartialBody) {
		t.Errorf("results after appending to the body = %v, want ErrPartialBody", got)
	}
}

func TestWrongSignatures(t *testing.T) {
	r, e := rsaPair(t, true), ed25519Pair(t)
	message := string(sign(t, messages["plain"], signatures(r, e, forms[0])[1]))
	all := records(r, e)
	name := RecordName("e", "example.org")
	if got := verifyAll(t, []byte(message), all, time.Now()); got[0] != nil {
		t.Fatal(got[0])
	}
	swap := func(old, with string) func() error {
		return func() error {
			changed := strings.Replace(message, old, with, 1)
			if changed == message {
				t.Fatalf("there is no %q in %s", old, message)
			}
			return verifyAll(t, []byte(changed), all, time.Now())[0]
		}
	}
	record := func(with string) func() error {
		return func() error { return verifyAll(t, []byte(message), map[string]string{name: with}, time.Now())[0] }
	}
	for name, c := range map[string]struct {
		try  func() error
		want error // nil: any
	}{
		"body": {swap("Hello.", "Hallo."), ErrBodyChanged}, "field": {swap("hello", "hallo"), ErrBadSignature},
		"one more": {swap("\r\nSubject:", "\r\nSubject: x\r\nSubject:"), ErrBadSignature}, "version": {swap("v=1", "v=2"), nil},
		"SHA-1": {swap("a=ed25519-sha256", "a=rsa-sha1"), nil}, "other algorithm": {swap("a=ed25519-sha256", "a=rsa-sha256"), ErrBadSignature},
		"form": {swap("c=relaxed/relaxed", "c=relaxed/loose"), nil}, "domain": {swap("d=example.org", "d=example..org"), nil},
		"top domain": {swap("d=example.org", "d=org"), nil}, "identity": {swap("d=example.org", "i=@example.net; d=example.org"), nil},
		"query": {swap("v=1", "v=1; q=http"), nil}, "expired": {swap("v=1", "v=1; x=2000"), nil}, "no time": {swap("v=1", "v=1; x=soon"), nil},
		"no author": {swap("h=from:from", "h=to"), nil}, "no tags": {swap("v=1;", "v=1; nothing;"), nil}, "no body hash": {swap("bh=", "bx="), nil},
		"no record":   {func() error { return verifyAll(t, []byte(message), nil, time.Now())[0] }, errNoKey},
		"revoked":     {record("v=DKIM1; k=ed25519; p="), errRevoked},
		"another key": {record(ed25519Pair(t).record), ErrBadSignature}, "for web": {record(e.record + "; s=web"), nil},
		"for mail": {record(e.record + "; s=email:web"), errors.ErrUnsupported},
	} {
		err := c.try()
		if c.want == errors.ErrUnsupported { // marks a case that must verify
			if err != nil {
				t.Errorf("%s: verification failed: %v", name, err)
			}
			continue
		}
		if err == nil || c.want != nil && !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

// A key with t=s rejects subdomain identities, and a signature can expire.
func TestStrictKeyAndExpiryAreEnforced(t *testing.T) {
	r, e := rsaPair(t, true), ed25519Pair(t)
	message := sign(t, messages["plain"], signatures(r, e, forms[0])[0]) // its identity is in a subdomain
	name := RecordName("r2026._x", "example.org")
	if got := verifyAll(t, message, map[string]string{name: r.record + "; t=y:s"}, time.Now())[0]; got == nil {
		t.Error("a key with t=s accepted a subdomain identity")
	}
	if got := verifyAll(t, message, records(r, e), time.Now().Add(2*time.Hour))[0]; !errors.Is(got, errExpired) {
		t.Errorf("Verify() after x= has passed: error = %v, want ErrExpired", got)
	}
}

// Key size is limited, because the sender chooses the key and so the verification time.
func TestOversizedKeyIsRejected(t *testing.T) {
	modulus := make([]byte, 1+maxVerifyRSABits/8)
	modulus[0], modulus[len(modulus)-1] = 1, 1
	long := rsa.PublicKey{E: 65537}
	long.N = new(big.Int).SetBytes(modulus)
	_, err := ParseRecord("p=" + base64.StdEncoding.EncodeToString(x509.MarshalPKCS1PublicKey(&long)))
	if err == nil || !strings.Contains(err.Error(), "is longer than") {
		t.Errorf("ParseRecord() error = %v, want an error about the key length", err)
	}
}

func FuzzParseSignature(f *testing.F) {
	f.Add("v=1; a=rsa-sha256; d=a.example; s=b; h=from; bh=x; b=y; i=@a.example; t=1; x=2")
	f.Fuzz(func(t *testing.T, value string) {
		s, err := ParseSignature(header.NewField("DKIM-Signature", value))
		if err == nil && s.Verify(nil, nil, []string{"p="}, time.Time{}) == nil {
			t.Errorf("signature %q verified with a revoked key", value)
		}
	})
}
