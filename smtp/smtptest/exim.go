package smtptest

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

const eximConf = `
exim_path = %[5]s
primary_hostname = them.example
spool_directory = %[1]s/spool
log_file_path = %[1]s/log/%%slog
pid_file_path = %[1]s/pid
daemon_smtp_ports = %[2]d
local_interfaces = 127.0.0.1
keep_environment =
host_lookup =
dns_ipv4_lookup = *
tls_advertise_hosts =
chunking_advertise_hosts = *
dsn_advertise_hosts = *
acl_smtp_rcpt = to
acl_smtp_data = accept
never_users =
%[6]s

begin acl
to:
  deny recipients = no@them.example
  accept

begin routers
here:
  driver = accept
  domains = them.example
  transport = mailbox
on:
  driver = manualroute
  route_list = * %[3]s byname
  self = send
  transport = remote

begin transports
mailbox:
  driver = appendfile
  maildir_format
  create_directory
  directory = %[1]s/mail
  user = Debian-exim
  group = Debian-exim
remote:
  driver = smtp
  port = %[4]s
  hosts_try_chunking = *
  hosts_try_auth = *
  hosts_avoid_pipelining =

begin retry
* * F,1h,1s

begin authenticators
%[7]s
`

// removeOverridden removes from conf the settings that overrides defines, since StartExim rejects duplicates.
func removeOverridden(conf, overrides string) string {
	for line := range strings.Lines(overrides) {
		name, _, _ := strings.Cut(line, " =")
		if before, rest, ok := strings.Cut(conf, "\n"+name+" ="); ok && name != "" {
			_, after, _ := strings.Cut(rest, "\n")
			conf = before + "\n" + after
		}
	}
	return conf
}

// StartExim starts an StartExim that relays to relay (host:port), with CHUNKING if offered, and rejects no@them.example.
// Debian's package conflicts with StartPostfix, so a copy of its files and the user Debian-exim are sufficient.
// more[0] holds settings that override the defaults, and more[1] authenticators.
func StartExim(t testing.TB, relay string, settings ...string) *ExternalServer {
	t.Helper()
	server := requireRootProgram(t, "exim4-daemon-light", "exim4")
	testenv.RequireUser(t, "exim4-base", "Debian-exim")
	dir := sharedTempDir(t, "spool", "log", "mail")
	for _, subdir := range []string{"spool", "log", "mail"} {
		if out, err := exec.Command("chown", "Debian-exim:Debian-exim", filepath.Join(dir, subdir)).CombinedOutput(); err != nil {
			t.Fatalf("chown: %v: %s", err, out)
		}
	}
	host := "127.0.0.1"
	to := "25"
	if relay != "" {
		host, to, _ = net.SplitHostPort(relay)
	}
	port := testenv.ReservePort(t)
	conf := filepath.Join(dir, "exim.conf")
	settings = append(settings, "", "")
	writeFile(t, conf, removeOverridden(eximConf, settings[0]), dir, port, host, to, server, settings[0], settings[1])
	startProgram(t, filepath.Join(dir, "said"), nil, server, "-C", conf, "-bdf", "-q1s")
	t.Cleanup(func() {
		if t.Failed() {
			for _, name := range []string{"mainlog", "paniclog"} {
				logged, _ := os.ReadFile(filepath.Join(dir, "log", name))
				t.Logf("exim's %s:\n%s", name, logged)
			}
		}
	})
	s := &ExternalServer{Address: fmt.Sprintf("127.0.0.1:%d", port), Config: conf, inbox: filepath.Join(dir, "mail/new")}
	awaitGreeting(t, s.Address)
	return s
}
