package milter

import (
	"bufio"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-msgauth/dkim"

	"quorumta/internal/testenv"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/filter"
	"quorumta/policy/filter/filtertest"
)

// changed returns content with the finding's modifications applied.
func changed(t *testing.T, f filter.Finding, content string) string {
	t.Helper()
	r := bufio.NewReader(strings.NewReader(content))
	h, err := header.Read(r, maxHeaderBytes)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	if f.Body != nil {
		body = []byte(read(t, f))
	}
	h, _ = filter.ApplyEdits(h, f.Edits)
	return string(h.Bytes()) + string(body)
}

// A milter built on Sendmail's libmilter works with all its features.
func TestLibmilter(t *testing.T) {
	python, port := testenv.RequirePython(t, "python3-milter", "Milter"), strconv.Itoa(testenv.ReservePort(t))
	filtertest.StartProgram(t, python, "testdata/changes.py", port)
	f := New(filtertest.Options(t, time.Minute, "127.0.0.1:"+port), t.TempDir())
	filtertest.WaitUntilReady(t, f)
	text := "Subject: one\r\nX-Old: 1\r\nX-Old: 2\r\n\r\n" + strings.Repeat("a line of text\r\n", 10_000)
	var v filter.Session
	defer v.Close()
	for _, id := range []string{"tx1", "tx2"} {
		m := filtertest.SampleMail()
		m.Session, m.ID = &v, id
		d, err := f.Rcpt(t.Context(), m, mail.Recipient{Address: mail.Address{Local: "nobody", Domain: "corp.example"}})
		if err != nil || d.Verdict != policy.Reject || d.Reply.String() != "550 5.1.1 There is nobody, 100 % sure" {
			t.Errorf("Rcpt() = %q %q, %v; want the milter's 550 reply", d.Verdict, d.Reply, err)
		}
		found, err := filtertest.Scan(t, f, m, strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		want := "X-First: yes\r\nSubject: other\r\nX-Old: 1\r\nX-Seen: mail.sender.example 192.0.2.7 mail.sender.example\r\n\t" + id +
			"\r\n\t<ann@sender.example>\r\n\t<bob@corp.example> bob@corp.example\r\n\tSubject=one\r\n\tX-Old=1\r\n\tX-Old=2\r\n\t160000\r\n\r\na new\r\nbody\r\n"
		if got := changed(t, found, text); got != want {
			t.Errorf("the message is\n%q\nwant\n%q", got, want)
		}
		if found.Sender == nil || found.Sender.String() != "new@sender.example" || len(found.AddRcpt) != 1 ||
			len(found.RemoveRcpt) != 1 || found.Decision.Verdict != policy.Hold || found.Found != "looks odd" {
			t.Errorf("Show() = %+v, want a new sender, one added and one removed recipient, and a hold", found)
		}
	}
}

// The signature from opendkim verifies, so no byte was altered.
func TestOpenDKIM(t *testing.T) {
	program, port, dir := testenv.RequireProgram(t, "opendkim", "opendkim"), strconv.Itoa(testenv.ReservePort(t)), t.TempDir()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"key": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
		"conf": "Domain sender.example\nSelector s\nKeyFile " + filepath.Join(dir, "key") +
			"\nCanonicalization simple/simple\nMode s\nRequireSafeKeys no\nSyslog no\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	filtertest.StartProgram(t, program, "-f", "-x", filepath.Join(dir, "conf"), "-p", "inet:"+port+"@127.0.0.1")
	f := New(filtertest.Options(t, time.Minute, "127.0.0.1:"+port), t.TempDir())
	filtertest.WaitUntilReady(t, f)
	m := filtertest.SampleMail()
	m.Client = filter.Client{Hostname: "relay.corp.example"} // a local client
	text := "From: Ann  <ann@sender.example>\r\nSubject:  two\r\n\tlines \r\nTo:bob@corp.example\r\nDate: Mon, 23 Nov 2026 12:00:00 +0000\r\n\r\n" +
		strings.Repeat("a  line of text \r\n", 10_000) + "\r\n"
	found, err := filtertest.Scan(t, f, m, strings.NewReader(text))
	if err != nil || found.Decision.Verdict != "" {
		t.Fatalf("Show() = %+v, %v; want no decision", found, err)
	}
	signed := changed(t, found, text)
	results, err := dkim.VerifyWithOptions(strings.NewReader(signed), &dkim.VerifyOptions{LookupTXT: func(string) ([]string, error) {
		return []string{"v=DKIM1; k=rsa; p=" + base64.StdEncoding.EncodeToString(public)}, nil
	}})
	if err != nil || len(results) != 1 || results[0].Err != nil {
		t.Errorf("DKIM verification = %+v, %v; want one valid signature\n%.2000s", results, err, signed)
	}
}

// rspamd's milter proxy rejects spam and modifies headers.
func TestRspamd(t *testing.T) {
	port := strconv.Itoa(testenv.ReservePort(t))
	filtertest.StartRspamd(t,
		`worker "rspamd_proxy" { bind_socket = "127.0.0.1:`+port+`"; count = 1; milter = yes; upstream "local" { default = yes; self_scan = yes; } }`,
		`rspamd_config:register_symbol{ name = "MARK", type = "postfilter", callback = function(task)
  task:set_milter_reply({ add_headers = { ["X-Looked-At"] = "yes" }, remove_headers = { ["X-Old"] = 0 } })
end }
`)
	f := New(filtertest.Options(t, time.Minute, "127.0.0.1:"+port), t.TempDir())
	filtertest.WaitUntilReady(t, f)
	const head, gtube = "From: ann@sender.example\r\nSubject: lunch\r\n", "XJS*C4JDBQADN1.NSBN3*2IDNEN*GTUBE-STANDARD-ANTI-UBE-TEST-EMAIL*C.34X\r\n"
	text := head + "X-Old: 1\r\nX-Old: 2\r\n\r\nAt one?\r\n"
	found, err := filtertest.Scan(t, f, filtertest.SampleMail(), strings.NewReader(text))
	if err != nil || found.Decision.Verdict != "" {
		t.Fatalf("Show() = %+v, %v; want no decision", found, err)
	}
	if got, want := changed(t, found, text), head+"X-Looked-At: yes\r\n\r\nAt one?\r\n"; got != want {
		t.Errorf("the modified message is\n%s\nwant\n%s", got, want)
	}
	found, err = filtertest.Scan(t, f, filtertest.SampleMail(), strings.NewReader(head+"\r\n"+gtube))
	if err != nil || found.Decision.Verdict != policy.Reject || found.Decision.Reply.Code != 554 {
		t.Errorf("decision for spam = %+v, %v; want a 554 rejection", found.Decision, err)
	}
}
