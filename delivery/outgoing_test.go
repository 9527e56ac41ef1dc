package delivery

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	msgauth "github.com/emersion/go-msgauth/dkim"

	"quorumta/delivery/outgoing"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/security/dkim"
	"quorumta/security/returnpath"
)

// signing returns rules that DKIM-sign mail matching condition, and a function that verifies a signature and
// returns its domain.
func signing(t *testing.T, condition string) (*outgoing.Rules, func(content string) (string, error)) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	s := outgoing.Signer{
		Name: "test", Keys: dkim.NewKeyFileCache(dkim.ParseKey, time.Now, func(string, error) {}),
		Canon: dkim.CanonPair{Header: dkim.Relaxed, Body: dkim.Relaxed}, Oversign: dkim.DefaultOversign(),
	}
	text := func(expr string) *policy.Text {
		text, err := env.Text(expr, outgoing.SignerVariableGroups()...)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	s.Selector, s.Key = text(`"s"`), text(`"`+path+`"`)
	if s.If, err = env.Condition(condition, outgoing.SignerVariableGroups()...); err != nil {
		t.Fatal(err)
	}
	record := "v=DKIM1; k=ed25519; p=" + base64.StdEncoding.EncodeToString(public)
	verify := func(content string) (string, error) {
		found, err := msgauth.VerifyWithOptions(strings.NewReader(content), &msgauth.VerifyOptions{
			LookupTXT: func(string) ([]string, error) { return []string{record}, nil },
		})
		if err != nil || len(found) == 0 {
			return "", err
		}
		return found[0].Domain, found[0].Err
	}
	return &outgoing.Rules{Signers: []outgoing.Signer{s}}, verify
}

// A generated DSN is signed for the domain in its From header. Mail that matches no signer is unchanged.
func TestSignsReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules, verify := signing(t, `message.report`)
		h := open(t, func(o *Options) { o.Outgoing = rules })
		h.remote("a.example").reply = func(line string) string {
			if line == "RCPT TO:<no@a.example>" {
				return "550 5.1.1 nobody"
			}
			return ""
		}
		back := h.remote("sender.example")
		h.submit(nil, "yes@a.example", "no@a.example")
		h.waitEmpty()
		if got := h.remote("a.example").got(); len(got) != 1 || strings.Contains(got[0].content, "DKIM-Signature") {
			t.Errorf("received %+v, want one unsigned message", got)
		}
		got := back.got()
		if len(got) != 1 || !strings.HasPrefix(got[0].content, "DKIM-Signature: v=1; ") {
			t.Fatalf("the sender received %+v, want one signed DSN", got)
		}
		if domain, err := verify(got[0].content); domain != "us.example" || err != nil {
			t.Errorf("DSN signature verification = %s, %v; want us.example, nil", domain, err)
		}
	})
}

// A message whose signing key is unavailable is deferred, not bounced or sent unsigned.
func TestMissingSigningKeyDefersMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules, verify := signing(t, `from.domain == "us.example"`)
		broken := *rules
		broken.Signers = []outgoing.Signer{rules.Signers[0]}
		env, err := policy.NewEnv(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		if broken.Signers[0].Key, err = env.Text(`"/nowhere/key.pem"`); err != nil {
			t.Fatal(err)
		}
		h := open(t, func(o *Options) { o.Outgoing = &broken })
		a := h.remote("a.example")
		id := h.submitContent("From: x@us.example\r\nSubject: s\r\n\r\n"+strings.Repeat("text\r\n", 20000), nil, "1@a.example")
		h.waitFor("it is deferred", func() bool { return strings.Contains(h.history(id), "deferred[0] 451") })
		if len(a.got()) != 0 {
			t.Fatal("the message was sent without its signature")
		}
		m, _, err := h.Show(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		if r := m.Recipients[0]; r.Host != "" || r.Error != event.ErrorInternal ||
			!strings.HasSuffix(r.Reply.Text, "the signing key is missing") || strings.Contains(r.Reply.Text, "nowhere") {
			t.Errorf("recipient = %+v, want a local error that names neither a host nor the file", r)
		}
		h.rules(func(r *Rules) { r.Outgoing = rules })
		h.waitEmpty()
		got := a.got()
		if len(got) != 1 {
			t.Fatalf("%d messages arrived, want 1; history: %s", len(got), h.history(id))
		}
		if domain, err := verify(got[0].content); domain != "us.example" || err != nil {
			t.Errorf("signature verification = %s, %v; want us.example, nil", domain, err)
		}
	})
}

// Mail forwarded by an alias gets an SRS sender and the router's header changes, in its own transaction, and
// is signed afterward. Other mail keeps its sender.
func TestReturnPaths(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules, verify := signing(t, `from.domain == "sender.example"`)
		rewriter := &returnpath.SRSRewriter{Domain: "srs.example", Secrets: [][]byte{[]byte("s")}, HashLength: 4, MaxAgeDays: 21, Separator: '='}
		rules.ReturnPaths = &returnpath.Rules{SRS: rewriter}
		h := open(t, func(o *Options) { o.Outgoing = rules })
		env, err := policy.NewEnv(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		field, err := env.Text(`"List-Id: <" + rcpt.local + ".us.example>"`)
		if err != nil {
			t.Fatal(err)
		}
		list := alias(t, "list", `"ann@a.example, list@a.example"`)
		list.Recipient.Add, list.Recipient.Remove = []*policy.Text{field}, []string{"X-Old"}
		h.rules(func(r *Rules) { r.Router = table(t, h.testNet, list, internet()) })
		a := h.remote("a.example")
		h.submitContent("From: x@sender.example\r\nX-Old: y\r\nSubject: s\r\n\r\ntext\r\n", nil, "list@a.example", "bob@a.example")
		h.waitEmpty()
		from := map[string]string{}
		for _, l := range a.got() {
			for _, to := range l.to {
				from[to] = l.from
			}
			listed := strings.Contains(l.content, "List-Id: <list.us.example>\r\n") && !strings.Contains(l.content, "X-Old")
			if plain := l.to[0] == "bob@a.example"; listed == plain {
				t.Errorf("want the list's header changes for all but bob; %v received: %s", l.to, l.content)
			}
			if domain, err := verify(l.content); domain != "sender.example" || err != nil {
				t.Errorf("to %v: signature verification = %s, %v; want sender.example, nil", l.to, domain, err)
			}
		}
		source, _, _ := strings.Cut(strings.TrimPrefix(from["ann@a.example"], "MAIL FROM:<"), ">")
		back, err := rewriter.Reverse(address(source), time.Now())
		if err != nil || back.String() != "sender@sender.example" {
			t.Errorf("ann's %s reverses to %v, %v; want sender@sender.example", from["ann@a.example"], back, err)
		}
		for _, to := range []string{"bob@a.example", "list@a.example"} {
			if !strings.HasPrefix(from[to], "MAIL FROM:<sender@sender.example>") {
				t.Errorf("to %s: got %s, want the original sender", to, from[to])
			}
		}
	})
}
