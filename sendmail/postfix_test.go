package sendmail

import (
	"errors"
	"net/smtp"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorumta/smtp/smtptest"
)

// Messages left in a Postfix queue are submitted with their senders and recipients, and then removed. A
// corrupt file stays.
func TestPostfixQueueIsImported(t *testing.T) {
	h := newHost(t)
	queue, left := t.TempDir(), t.TempDir()
	for at := queue; at != os.TempDir() && at != "/"; at = filepath.Dir(at) {
		if err := os.Chmod(at, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s := smtptest.StartPostfix(t, "", "queue_directory = "+queue,
		"defer_transports = smtp relay local virtual lmtp error", "mydestination =", "relay_domains = elsewhere.example")
	long := strings.Repeat("0123456789", 500)
	send := func(from, subject string, to ...string) {
		t.Helper()
		if err := smtp.SendMail(s.Address, nil, from, to, []byte("Subject: "+subject+"\r\n\r\n.dot\r\n"+long+"\r\n\r\nend\r\n")); err != nil {
			t.Fatal(err)
		}
	}
	send("ann@corp.example", "one", "bob@elsewhere.example", "eve@elsewhere.example")
	send("", "two", "bob@elsewhere.example")
	end := time.Now().Add(time.Minute)
	var files []string
	for len(files) < 2 {
		files, _ = filepath.Glob(queue + "/deferred/*/*")
		if flat, _ := filepath.Glob(queue + "/deferred/*"); len(files) == 0 && len(flat) == 2 {
			files = flat
		}
		if time.Now().After(end) {
			t.Fatalf("Postfix deferred %q, want 2 messages", files)
		}
		time.Sleep(20 * time.Millisecond)
	}
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err == nil {
			err = os.WriteFile(filepath.Join(left, filepath.Base(name)), text, 0o700)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(left, "damaged"), []byte("C\x05ab"), 0o700); err != nil {
		t.Fatal(err)
	}
	node := &smtptest.FakeNode{MaxRecipients: 9}
	node.Start(t, "unix", h.socket)
	status, out, response := h.call("quorumta-client postfix "+left, "")
	if status == 0 || !strings.Contains(out, "2 messages sent, 1 remain") || !strings.Contains(response, "damaged was not sent: incomplete or invalid") {
		t.Errorf("exit %d: %s%s; want a failure with 2 messages sent and the corrupt one reported", status, out, response)
	}
	mails := node.Messages()
	if len(mails) != 2 {
		t.Fatalf("the node received %+v, want 2 messages", mails)
	}
	for _, m := range mails {
		if !strings.Contains(m.Text, "\n.dot\r\n"+long+"\r\n\r\nend\r\n") && !strings.Contains(m.Text, "\n.dot\n"+long+"\n\nend\n") {
			t.Errorf("received %+v, want the original body", m)
		}
		if one := strings.Contains(m.Text, "Subject: one"); one != (len(m.To) == 2) || one != strings.Contains(m.From, "ann@corp.example") {
			t.Errorf("message from %s to %s, want its original envelope", m.From, m.To)
		}
	}
	if names, _ := filepath.Glob(left + "/*"); len(names) != 1 {
		t.Errorf("remaining files = %q, want only the corrupt one", names)
	}
}

// A queue is reported as empty only if it is a Postfix queue without mail.
func TestPostfixImportReportsWhatItLeaves(t *testing.T) {
	h, dir := newHost(t), t.TempDir()
	for _, name := range []string{"exim/input/1abc-H", "postfix/hold/A/A1", "postfix/incoming/partial"} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("x"), 0o600),
			os.MkdirAll(dir+"/postfix/deferred", 0o700)); err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{"missing": "cannot read a Postfix queue", "exim": "1 remain", "postfix": "Held mail also remains"} {
		status, out, errs := h.call("quorumta-client postfix "+filepath.Join(dir, name), "")
		if (status == 0) != (name == "postfix") || !strings.Contains(out+errs, want) {
			t.Errorf("%s: exit %d: %s%s; want %q", name, status, out, errs, want)
		}
	}
}

// A message stays in place if only a local node could route it as Postfix would.
func TestPostfixImportKeepsWhatRemoteNodesCannotRoute(t *testing.T) {
	h, dir := newHost(t), t.TempDir()
	node := &smtptest.FakeNode{MaxRecipients: 9}
	address, _ := node.Start(t, "tcp", "127.0.0.1:0")
	h.configure("nodes: ['" + address + "']\ntls: 'off'\ndrop: drop\n")
	for name, envelope := range map[string]string{
		"filter":   "Lsmtp:[192.0.2.1] Rbob@x.example",
		"alias":    "Oann@x.example Rann@x.example Oann@x.example Ddeputy@x.example",
		"partial":  "Obob@x.example Rbob@x.example Oeve@x.example Deve@x.example",
		"redirect": "Lsmtp:[192.0.2.1] >old@x.example >qa@x.example Rbob@x.example",
	} {
		var file []byte
		for record := range strings.FieldsSeq("Sshop@x.example " + envelope + " M NSubject:x N Llong Nline X E") {
			file = append(append(file, record[0], byte(len(record)-1)), record[1:]...)
		}
		if err := os.WriteFile(filepath.Join(dir, name), file, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	status, _, errs := h.call("quorumta-client postfix "+dir, "")
	left, _ := filepath.Glob(dir + "/*")
	if status != 75 || len(left) != 2 || !strings.Contains(errs, "alias was not sent") || !strings.Contains(errs, "filter was not sent") {
		t.Errorf("exit %d with %q left: %s", status, left, errs)
	}
	if sent := node.Messages(); len(sent) != 2 || !strings.Contains(sent[0].To[0], "bob@") || !strings.Contains(sent[1].To[0], "qa@") {
		t.Errorf("the node received %+v, want messages for bob and qa", sent)
	}
}
