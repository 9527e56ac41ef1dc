package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
	"quorumta/smtp/smtptest"
)

// postfix is a running Postfix with its own configuration and spool.
type postfix struct {
	conf    string
	address string // its smtpd
	maildir string // root directory of the delivered mail
	log     string
}

const postfixMain = `compatibility_level = 3.6
queue_directory = %[1]s/spool
data_directory = %[1]s/data
command_directory = /usr/sbin
daemon_directory = /usr/lib/postfix/sbin
mail_owner = postfix
setgid_group = postdrop
myhostname = %[2]s
mydestination =
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
mynetworks = 127.0.0.0/8
relayhost = %[3]s
smtpd_relay_restrictions = permit_mynetworks, reject
smtpd_peername_lookup = no
smtp_host_lookup = native
disable_dns_lookups = yes
smtp_tls_security_level = %[6]s
smtpd_tls_security_level = none
virtual_mailbox_domains = %[4]s
virtual_mailbox_base = %[1]s/mail
virtual_mailbox_maps = static:all/
virtual_minimum_uid = 1
virtual_uid_maps = static:%[5]s
virtual_gid_maps = static:%[5]s
local_recipient_maps =
alias_maps =
alias_database =
maillog_file = /dev/stdout
default_process_limit = 20
smtpd_client_connection_rate_limit = 0
multi_instance_enable = no
`

const postfixMaster = `127.0.0.1:%d inet n - n - - smtpd
pickup unix n - n 1 1 pickup
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
trace unix - - n - 0 bounce
verify unix - - n - 1 verify
flush unix n - n 1000? 0 flush
proxymap unix - - n - - proxymap
smtp unix - - n - - smtp
relay unix - - n - - smtp
error unix - - n - - error
retry unix - - n - - error
discard unix - - n - - discard
virtual unix - n n - - virtual
anvil unix - - n - 1 anvil
scache unix - - n - 1 scache
tlsmgr unix - - n 1000? 1 tlsmgr
postlog unix-dgram n - n - 1 postlogd
`

// startPostfix runs a Postfix until the test ends. It delivers mail for domain to a Maildir and sends all
// other mail to relay, a host:port. settings override its main.cf lines.
func startPostfix(t *testing.T, hostname, domain, relay, tls string, settings ...string) *postfix {
	t.Helper()
	testenv.RequireProgram(t, "postfix", "postfix")
	dir := t.TempDir()
	// Postfix's unprivileged users must be able to reach the directory.
	testenv.MakeAccessible(t, dir)
	owner, err := user.Lookup("postfix")
	if err != nil {
		t.Fatal(err)
	}
	uid, _ := strconv.Atoi(owner.Uid)
	for _, sub := range []string{"conf", "spool", "data", "mail"} {
		if err := os.Mkdir(filepath.Join(dir, sub), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, sub := range []string{"data", "mail"} {
		if err := os.Chown(filepath.Join(dir, sub), uid, -1); err != nil {
			t.Fatal(err)
		}
	}
	if relay != "" {
		host, port, _ := net.SplitHostPort(relay)
		relay = "[" + host + "]:" + port
	}
	port := testenv.ReservePort(t)
	p := &postfix{conf: filepath.Join(dir, "conf"), address: net.JoinHostPort("127.0.0.1", strconv.Itoa(port)), maildir: filepath.Join(dir, "mail")}
	writeFile(t, filepath.Join(p.conf, "main.cf"),
		smtptest.OverridePostfixConfig(fmt.Sprintf(postfixMain, dir, hostname, relay, domain, owner.Uid, tls), settings))
	writeFile(t, filepath.Join(p.conf, "master.cf"), fmt.Sprintf(postfixMaster, port))

	p.log = filepath.Join(dir, "log")
	log, err := os.Create(p.log)
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("postfix", "-c", p.conf, "start-fg")
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = exec.Command("postfix", "-c", p.conf, "stop").Run()
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		_ = log.Close()
		if t.Failed() {
			text, _ := os.ReadFile(log.Name())
			t.Logf("Postfix %s said:\n%s", hostname, text)
		}
	})
	waitFor(t, "Postfix's greeting", func(ctx context.Context) bool { return greets(ctx, p.address) })
	return p
}

// send submits a message through Postfix's sendmail command.
func (p *postfix) send(t *testing.T, from, to, text string) {
	t.Helper()
	cmd := exec.Command("sendmail", "-C", p.conf, "-i", "-f", from, to)
	cmd.Stdin = strings.NewReader(text)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("Postfix's sendmail: %v: %s", err, out)
	}
}

// received returns the messages delivered so far.
func (p *postfix) received(t *testing.T) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(p.maildir, "all", "new", "*"))
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, string(text))
	}
	return out
}

// subjects counts the messages delivered so far by subject.
func (p *postfix) subjects(t *testing.T) map[string]int {
	t.Helper()
	counts := map[string]int{}
	for _, text := range p.received(t) {
		_, subject, _ := strings.Cut(text, "\nSubject: ")
		subject, _, _ = strings.Cut(subject, "\n")
		counts[subject]++
	}
	return counts
}

// awaitIdle waits until Postfix has delivered or relayed all the mail that it has accepted. It reads the queue
// directories, because the log also has the start of every aborted transaction.
func (p *postfix) awaitIdle(t *testing.T) {
	t.Helper()
	waitFor(t, "Postfix to be done", func(context.Context) bool {
		// A message moves through the queues in this order, so it cannot slip past the check.
		for _, pattern := range []string{"incoming/*", "active/*", "deferred/*/*"} {
			if files, _ := filepath.Glob(filepath.Join(p.conf, "..", "spool", pattern)); len(files) > 0 {
				return false
			}
		}
		return p.logged(t, ": removed") > 0
	})
}

// logged counts the occurrences of what in Postfix's log.
func (p *postfix) logged(t *testing.T, desc string) int {
	t.Helper()
	text, err := os.ReadFile(p.log)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(text), desc)
}

// set changes settings in main.cf and reloads Postfix.
func (p *postfix) set(t *testing.T, settings ...string) {
	t.Helper()
	for _, args := range [][]string{append([]string{"postconf", "-c", p.conf, "-e"}, settings...), {"postfix", "-c", p.conf, "reload"}} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", args, err, out)
		}
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// greets reports whether an SMTP server sends a 220 greeting.
func greets(ctx context.Context, address string) bool {
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(5 * time.Second))
	line := make([]byte, 3)
	_, err = c.Read(line)
	return err == nil && string(line) == "220"
}
