package postfix

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"quorumta/internal/lazyregexp"
)

// instanceConfig describes the configuration to run.
type instanceConfig struct {
	// Main is the text of main.cf, and Dir the directory that it came from.
	Main, Dir string
	// Value returns the expanded value of a main.cf parameter.
	Value    func(name string) string
	Services []instanceService
	// DevNullAliases lists the aliases for /dev/null, which the instance cannot tell from aliases for other files.
	DevNullAliases []string
	// capturing makes the instance apply header_checks, and give all mail to a captureSink.
	capturing bool
}

// instanceService is an entry of master.cf.
type instanceService struct {
	// Name is the listening address if Command is smtpd, and otherwise the service name.
	Name, Command string
	// Options holds the -o settings as "name = value".
	Options []string
}

// probeInstance is a running master(8) process.
type probeInstance struct {
	instanceConfig
	dir    string
	master *exec.Cmd
	// exited is closed when master has exited.
	exited chan struct{}
	log    *mailLog
}

// forcedSettingsFormat holds the settings that isolate the instance. They override main.cf and master.cf. %[1]s is the
// instance's directory.
const forcedSettingsFormat = `queue_directory = %[1]s/queue
data_directory = %[1]s/data
maillog_file = %[1]s/log
maillog_file_prefixes = %[1]s
postlog_service_name = postlog
import_environment = MAIL_CONFIG TZ LANG=C POSTLOG_SERVICE POSTLOG_HOSTNAME
multi_instance_name =
master_service_disable =
inet_interfaces = loopback-only
enable_long_queue_ids = yes
hash_queue_names = defer
in_flow_delay = 0
max_use = 1000000
notify_classes =
address_verify_map =
default_destination_rate_delay = 0
default_transport_rate_delay = 0
allow_mail_to_commands =
allow_mail_to_files =
mailbox_command =
mailbox_command_maps =
home_mailbox =
mail_spool_directory = %[1]s/data
biff = no
header_checks =
mime_header_checks =
nested_header_checks =
body_checks =
smtpd_milters =
smtpd_milter_maps =
non_smtpd_milters =
smtpd_proxy_filter =
smtpd_upstream_proxy_protocol =
smtpd_data_restrictions =
smtpd_end_of_data_restrictions =
smtpd_authorized_xclient_hosts = static:all
smtpd_client_event_limit_exceptions = static:all
smtpd_discard_ehlo_keywords =
smtpd_discard_ehlo_keyword_address_maps =
smtpd_error_sleep_time = 0
smtpd_tls_security_level = none
smtpd_tls_wrappermode = no
smtpd_tls_req_ccert = no
smtpd_tls_auth_only = no
smtpd_sasl_path = private/probe-auth
smtpd_sasl_security_options = noanonymous
smtpd_sasl_type = dovecot
`

// internalServices is the part of master.cf that does not depend on the configuration. The instance receives
// its own log, so postlogd is absent. probe-auth only sends Dovecot's greeting, because smtpd honors a login from
// XCLIENT only while SASL works.
const internalServices = `qmgr unix n - n 300 1 qmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
trace unix - - n - 0 bounce
verify unix - - n - 1 verify
flush unix n - n - 0 flush
proxymap unix - - n - - proxymap
probe-auth unix - n n - 0 spawn user=nobody argv=/bin/sh -c { printf 'VERSION\t1\t0\nMECH\tPLAIN\nDONE\n'; exec cat >/dev/null }
` + probeAccountsFile + ` unix - - n - 2 discard -o syslog_name=` + probeAccountsFile + "\n"

// probeAccountsFile names the transport that stands in for the mailboxes of local accounts.
const probeAccountsFile = "probe-accounts"

var (
	// policyService matches a restriction that asks a policy service or another mail server.
	policyService = lazyregexp.New(`(?i)check_policy_service[\s,]+(\{[^}]*\}|[^\s,]+)|reject_unverified_(sender|recipient)\b`)
	// configDirectory matches a reference to config_directory, and unwanted a setting that would point the
	// instance at the real configuration or slow it down.
	configDirectory = lazyregexp.New(`\$(config_directory\b|\{config_directory\}|\(config_directory\))`)
	unwantedSetting = lazyregexp.New(`(?m)^(config_directory|[\w-]+_rate_delay)\s*=.*$`)
)

// rewriteClientsParameter is the parameter that selects the clients whose headers are rewritten.
const rewriteClientsParameter = "local_header_rewrite_clients"

// adapt returns configuration text that queries no policy service and finds the real tables.
func (c instanceConfig) adapt(text string) string {
	if strings.HasPrefix(text, rewriteClientsParameter+" = ") && !strings.Contains(text, "\n") { // permit_inet_interfaces ignores XCLIENT
		text = strings.ReplaceAll(text, "permit_inet_interfaces", "inline:{127.0.0.1=OK,::1=OK}")
	}
	text = policyService.ReplaceAllString(unwantedSetting.ReplaceAllString(text, ""), "check_client_access static:DUNNO")
	return configDirectory.ReplaceAllLiteralString(text, c.Dir)
}

// forcedSettings returns the settings that override the configuration.
func (c instanceConfig) forcedSettings() string {
	if !c.capturing {
		return forcedSettingsFormat
	}
	return strings.Replace(forcedSettingsFormat, "header_checks =\nmime_header_checks =\n", "content_filter = "+captureTransport+":unix:"+captureSocket+"\n", 1)
}

// mainCF returns the instance's main.cf.
func (c instanceConfig) mainCF(dir string) string {
	text := c.adapt(c.Main) + "\n" + strings.ReplaceAll(c.forcedSettings(), "%[1]s", dir)
	text += c.adapt(rewriteClientsParameter+" = "+c.Value(rewriteClientsParameter)) + "\n"
	if c.Value("mailbox_transport") == "" {
		text += "mailbox_transport_maps = " + c.Value("mailbox_transport_maps") + " pipemap:{unix:passwd.byname, static:" + probeAccountsFile + "}\n"
	}
	return text
}

// masterCF returns the instance's master.cf. discard(8) replaces every delivery agent except local(8), which
// only expands aliases. It logs the next hop under the transport's name.
func (c instanceConfig) masterCF() string {
	var b strings.Builder
	b.WriteString(internalServices + captureService)
	for i, s := range c.Services {
		switch s.Command {
		case "smtpd":
			fmt.Fprintf(&b, "smtpd%d unix n - n - 2 smtpd", i)
		case "cleanup":
			fmt.Fprintf(&b, "%s unix n - n - 0 cleanup", s.Name)
		case "local":
			fmt.Fprintf(&b, "%s unix - n n - 2 local\n", s.Name)
			continue
		case "smtp", "lmtp", "pipe", "virtual", "error", "discard":
			fmt.Fprintf(&b, "%s unix - - n - 2 discard -o syslog_name=%[1]s\n", s.Name)
			continue
		default:
			continue
		}
		for _, option := range s.Options {
			if name, _, _ := strings.Cut(option, " "); !strings.Contains("\n"+c.forcedSettings(), "\n"+name+" =") && !unwantedSetting.MatchString(option) {
				b.WriteString(" -o { " + c.adapt(option) + " }")
			}
		}
		b.WriteString("\n")
	}
	return b.String()
}

// startInstance creates the instance's directory and starts master(8). The caller must call stop.
func startInstance(c instanceConfig) (x *probeInstance, err error) {
	if os.Geteuid() != 0 {
		return nil, errors.New("querying Postfix requires root privileges; run the command as root")
	}
	x = &probeInstance{instanceConfig: c, exited: make(chan struct{})}
	x.dir, err = os.MkdirTemp("", "quorumta-postfix-")
	if err != nil {
		return nil, err
	}
	err = x.createFiles()
	if err == nil {
		x.log, err = listenForLog(x.queuePath("public/postlog"))
	}
	if err == nil {
		x.master = exec.Command(filepath.Join(c.Value("daemon_directory"), "master"), "-c", x.dir)
		x.master.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // master signals its whole process group
		x.master.Env = []string{}
		err = x.master.Start()
	}
	if err != nil {
		x.stop()
		return nil, fmt.Errorf("cannot start a temporary Postfix instance: %w", err)
	}
	go func() {
		_ = x.master.Wait() // the log has the reason
		close(x.exited)
	}()
	return x, nil
}

// createFiles writes the configuration and creates the queue directories.
func (in *probeInstance) createFiles() error {
	owner, err := user.Lookup(in.Value("mail_owner"))
	if err != nil {
		return err
	}
	uid, _ := strconv.Atoi(owner.Uid)
	gid, _ := strconv.Atoi(owner.Gid)
	err = errors.Join(os.Chown(in.dir, 0, gid), os.Chmod(in.dir, 0o750), os.Mkdir(in.queuePath(""), 0o755),
		os.Chmod(in.queuePath(""), 0o755), os.Mkdir(in.queuePath("pid"), 0o755))
	for name := range strings.FieldsSeq("../data active bounce corrupt defer deferred flush hold incoming private public saved trace") {
		err = errors.Join(err, os.Mkdir(in.queuePath(name), 0o700), os.Chown(in.queuePath(name), uid, gid))
	}
	past := time.Now().Add(-time.Hour) // Postfix waits for a file that has just changed
	for name, text := range map[string]string{"main.cf": in.mainCF(in.dir), "master.cf": in.masterCF()} {
		path := filepath.Join(in.dir, name)
		err = errors.Join(err, os.WriteFile(path, []byte(text), 0o640), os.Chown(path, 0, gid), os.Chtimes(path, past, past))
	}
	return err
}

// queuePath returns the path of a file in the instance's queue directory.
func (in *probeInstance) queuePath(name string) string { return filepath.Join(in.dir, "queue", name) }

// stop ends the instance's processes and removes its directory.
func (in *probeInstance) stop() {
	if in.master != nil && in.master.Process != nil {
		_ = in.master.Process.Signal(syscall.SIGTERM) // it may have exited already
		<-in.exited
	}
	if in.log != nil {
		in.log.close()
	}
	_ = os.RemoveAll(in.dir)
}

// pollInterval is the pause between two checks of a condition.
const pollInterval = 5 * time.Millisecond

// await waits until done returns true. It fails if the instance exits or ctx ends first.
func (in *probeInstance) await(ctx context.Context, done func() bool) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for !done() {
		select {
		case <-tick.C:
		case <-in.exited:
			return in.withLoggedError(errors.New("the Postfix instance exited unexpectedly; check syslog for the reason"))
		case <-ctx.Done():
			return in.withLoggedError(ctx.Err())
		}
	}
	return nil
}

// withLoggedError adds the first fatal error in the log to err.
func (in *probeInstance) withLoggedError(err error) error {
	for _, line := range in.log.lines() {
		if _, reason, ok := strings.Cut(line, "fatal: "); ok {
			err = errors.New(reason)
			break
		}
	}
	return fmt.Errorf("the temporary Postfix instance failed: %w", err)
}

// dial connects to the smtpd service with the given index.
func (in *probeInstance) dial(ctx context.Context, service int) (conn net.Conn, err error) {
	var dialer net.Dialer
	dialErr := in.await(ctx, func() bool { // master may still be starting
		conn, err = dialer.DialContext(ctx, "unix", in.queuePath("public/smtpd"+strconv.Itoa(service)))
		return err == nil
	})
	return conn, dialErr
}
