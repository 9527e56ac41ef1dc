package smtptest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

const mailboxesConf = `
base_dir = %[1]s/run
state_dir = %[1]s/state
log_path = %[1]s/log
instance_name = mailboxes
protocols = imap pop3 lmtp
ssl = no
disable_plaintext_auth = no
auth_mechanisms = plain
auth_cache_size = 0
first_valid_uid = 1
mail_location = maildir:~
mail_plugins = quota
passdb {
  driver = passwd-file
  args = scheme=PLAIN username_format=%%u %[1]s/users
}
userdb {
  driver = passwd-file
  args = username_format=%%u %[1]s/users
}
plugin {
  quota = maildir:all
  quota_rule = *:storage=1G
}
service imap-login {
  chroot =
  inet_listener imap {
    address = 127.0.0.1
    port = %[2]d
  }
  inet_listener imaps {
    port = 0
  }
}
service pop3-login {
  chroot =
  inet_listener pop3 {
    address = 127.0.0.1
    port = %[3]d
  }
  inet_listener pop3s {
    port = 0
  }
}
service lmtp {
  unix_listener lmtp {
    mode = 0666
  }
  inet_listener lmtp {
    address = 127.0.0.1
    port = %[4]d
  }
}
service anvil {
  chroot =
}
`

// Mailboxes is a Dovecot mail store. Every user's password is "secret".
type Mailboxes struct {
	// Socket and Address (host:port) accept LMTP.
	Socket, Address string
	// Dir has a Maildir for each user: them.example/anna.
	Dir string
	// UID owns the mailboxes.
	UID int

	conf, outputFile string
	program          string
	imap, pop3       int
}

// DovecotMailboxes configures a Dovecot with one mailbox per user. A user is an address, optionally followed
// by a space and a quota such as "storage=10K". Call Start to run it.
func DovecotMailboxes(t testing.TB, users ...string) *Mailboxes {
	t.Helper()
	const owner = 65534
	d := &Mailboxes{UID: owner, program: requireRootProgram(t, "dovecot-core", "dovecot")}
	for _, part := range []string{"imap", "lmtp", "pop3"} {
		testenv.RequireProgram(t, "dovecot-"+part+"d", "/usr/lib/dovecot/"+part)
	}
	testenv.RequirePython(t, "python3", "imaplib", "poplib")
	dir := sharedTempDir(t, "run", "state", "mail")
	d.Dir = filepath.Join(dir, "mail")
	d.Socket = filepath.Join(dir, "run", "lmtp")
	var rows strings.Builder
	for _, u := range users {
		address, quota, ok := strings.Cut(u, " ")
		local, domain, _ := strings.Cut(address, "@")
		fmt.Fprintf(&rows, "%s:secret:%d:%d::%s::", address, owner, owner, filepath.Join(d.Dir, domain, local))
		if ok {
			rows.WriteString("userdb_quota_rule=*:" + quota)
		}
		rows.WriteString("\n")
		if err := os.MkdirAll(filepath.Join(d.Dir, domain), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.Chown(filepath.Join(d.Dir, domain), owner, owner); err != nil {
			t.Fatal(err)
		}
	}
	lmtp := testenv.ReservePort(t)
	d.imap = testenv.ReservePort(t)
	d.pop3 = testenv.ReservePort(t)
	d.Address = fmt.Sprintf("127.0.0.1:%d", lmtp)
	d.conf = filepath.Join(dir, "dovecot.conf")
	d.outputFile = filepath.Join(dir, "said")
	writeFile(t, filepath.Join(dir, "users"), "%s", rows.String())
	writeFile(t, d.conf, mailboxesConf, dir, d.imap, d.pop3, lmtp)
	t.Cleanup(func() {
		if t.Failed() {
			logged, _ := os.ReadFile(filepath.Join(dir, "log"))
			t.Logf("Dovecot logged:\n%s", logged)
		}
	})
	return d
}

// Start runs Dovecot until the test ends.
func (m *Mailboxes) Start(t testing.TB) {
	t.Helper()
	startProgram(t, m.outputFile, nil, m.program, "-F", "-c", m.conf)
	waitUntil(t, "Dovecot's LMTP", func() bool { return isListening(t, m.Socket) })
}

// The clients use Python's standard library, as an independent implementation.
const imapClient = `
import imaplib, json, sys
box = imaplib.IMAP4("127.0.0.1", int(sys.argv[1]))
box.login(sys.argv[2], "secret")
box.select("INBOX", readonly=True)
_, found = box.search(None, "ALL")
print(json.dumps([box.fetch(n, "(BODY.PEEK[])")[1][0][1].decode("latin-1") for n in found[0].split()]))
box.logout()
`

const pop3Client = `
import json, poplib, sys
box = poplib.POP3("127.0.0.1", int(sys.argv[1]))
box.user(sys.argv[2])
box.pass_("secret")
count, _ = box.stat()
print(json.dumps(["".join(l.decode("latin-1") + "\r\n" for l in box.retr(n + 1)[1]) for n in range(count)]))
box.quit()
`

// IMAP returns the messages in a user's mailbox, with CRLF line endings, fetched by IMAP.
func (m *Mailboxes) IMAP(t testing.TB, user string) []string {
	t.Helper()
	return runClient(t, imapClient, m.imap, user)
}

// POP3 returns the messages in a user's mailbox, with CRLF line endings, fetched by POP3.
func (m *Mailboxes) POP3(t testing.TB, user string) []string {
	t.Helper()
	return runClient(t, pop3Client, m.pop3, user)
}

// runClient runs a Python client script and returns the messages that it prints as JSON.
func runClient(t testing.TB, script string, port int, user string) []string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "python3", "-c", script, fmt.Sprint(port), user)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("the client of %s: %v\n%s", user, err, &stderr)
	}
	var messages []string
	if err := json.Unmarshal(out, &messages); err != nil {
		t.Fatal(err)
	}
	return messages
}
