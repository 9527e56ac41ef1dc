package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"

	"quorumta/bench/inject"
	"quorumta/cluster/control"
	"quorumta/delivery/egress/oauthtest"
	"quorumta/internal/testenv"
	"quorumta/node/pki"
	"quorumta/smtp/smtptest"
)

// world is the machines that a recipe runs on, with the external servers that they contact.
type world struct {
	t   *testing.T
	dir string
	pid int
	// timeout limits each command.
	timeout time.Duration
	// mail listens on port 25, and provider on port 587.
	mail, provider *smtptest.NextHop
	// tokenServers holds the providers' OAuth servers by host name.
	tokenServers map[string]*oauthtest.Server

	mu        sync.Mutex
	published map[string]string // TXT records that a command has printed, by name
	passwords map[string]string // the provider's passwords, by user
	notifiers []string          // the address of the client of each webhook request
	announced []webhookAlert    // the alerts in those requests
	ownMX     string            // the MX host of corp.example
}

// newWorld starts a world that runs until the test ends.
func newWorld(t *testing.T) *world {
	t.Helper()
	return startWorld(t, "testdata/recipes", binary)
}

// startWorld starts the world that the scripts in a directory implement. args follow the world's own directory.
func startWorld(t *testing.T, scripts string, args ...string) *world {
	t.Helper()
	testenv.SkipIfShort(t, "starts nodes")
	w := &world{t: t, timeout: time.Minute, dir: filepath.Join(t.TempDir(), "world"), published: map[string]string{}}
	w.setOwnMX("mx1.corp.example")
	w.tokenServers = map[string]*oauthtest.Server{"login.microsoftonline.com": {}, "oauth2.googleapis.com": {}}
	scripts, err := filepath.Abs(scripts)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(w.dir, 0o755); err != nil {
		t.Fatal(err)
	}
	certificate := w.authority()
	cmd := exec.Command(filepath.Join(scripts, "world"), append([]string{w.dir}, args...)...)
	cmd.Env = append(os.Environ(), "PATH=/run/world/bin:"+scripts+":"+os.Getenv("PATH"), "LC_ALL=C.UTF-8", "TZ=UTC")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID}
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.StdoutPipe()
	if err == nil {
		_, err = cmd.StdinPipe() // the script runs while its stdin is open
	}
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			w.printLogs()
		}
	})
	if line, _ := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		t.Fatalf("the world script did not become ready: %s%s", line, errs.String())
	}
	w.pid = cmd.Process.Pid
	w.serve(certificate)
	return w
}

// printLogs prints the end of the logs of the nodes and the ACME CA.
func (w *world) printLogs() {
	paths, _ := filepath.Glob(filepath.Join(w.dir, "*/var/log/quorumta/stderr"))
	for _, path := range append(paths, filepath.Join(w.dir, "pebble.log")) {
		if text, err := os.ReadFile(path); err == nil {
			w.t.Logf("%s:\n%s", strings.TrimPrefix(path, w.dir), text[max(0, len(text)-8000):])
		}
	}
}

// authority creates a CA that the machines trust, and returns a certificate for all external hosts.
func (w *world) authority() tls.Certificate {
	w.t.Helper()
	ca, err := pki.NewAuthority(time.Now())
	if err == nil {
		err = ca.Save(w.dir)
	}
	if err == nil {
		err = ca.Issue(w.dir, control.Certificate{Name: "outside"}, slices.Collect(maps.Keys(hostsOutside)), time.Now())
	}
	if err != nil {
		w.t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(w.dir, "outside.pem"), filepath.Join(w.dir, "outside.key"))
	if err != nil {
		w.t.Fatal(err)
	}
	return pair
}

// hostsOutside lists the hosts that the recipes mention other than mx1 to mx4. Mail to 203.0.113.9 is
// deferred.
var hostsOutside = map[string]string{
	"mail.corp.example": "192.0.2.10", "smtp.isp.example": "192.0.2.20", "smtp.shop.example": "192.0.2.21",
	"mx.else.example": "198.51.100.1", "mx.slow.example": "203.0.113.9", "acme-v02.api.letsencrypt.org": "10.0.0.254",
	"collector.corp.example": "192.0.2.40",
	"smtp.office365.com":     "192.0.2.30", "smtp.gmail.com": "192.0.2.31", "login.microsoftonline.com": "192.0.2.32", "oauth2.googleapis.com": "192.0.2.32",
}

// serve starts the external servers: DNS, a webhook, SMTP on port 25, and SMTP with authentication on port 587.
func (w *world) serve(certificate tls.Certificate) {
	w.t.Helper()
	config := &tls.Config{Certificates: []tls.Certificate{certificate}}
	w.passwords = map[string]string{"relay@corp.example": "sesame", "news@shop.example": "open"}
	newServer := func() *smtptest.NextHop {
		return &smtptest.NextHop{Domain: "outside.example", TLS: config, MaxLineLength: 1 << 20, OnRcpt: checkOutsideRecipient}
	}
	w.mail = newServer()
	w.provider = newServer()
	w.provider.RequireAuth = true
	w.provider.OnLogin = w.checkPassword
	w.provider.OnToken = w.checkToken
	err := inject.InNamespace(fmt.Sprintf("/proc/%d/ns/net", w.pid), func() error {
		for port, s := range map[string]*smtptest.NextHop{"25": w.mail, "587": w.provider} {
			l, err := net.Listen("tcp", ":"+port)
			if err != nil {
				return err
			}
			s.Serve(w.t, l)
		}
		chat, err := net.Listen("tcp", "10.0.0.254:8065")
		if err != nil {
			return err
		}
		webhook := &http.Server{Handler: http.HandlerFunc(w.serveWebhook)}
		w.runUntilCleanup(func() { _ = webhook.Serve(chat) }, func() { _ = webhook.Close() })
		l, err := net.ListenPacket("udp", "10.0.0.254:53")
		if err != nil {
			return err
		}
		names := &dns.Server{PacketConn: l, Handler: dns.HandlerFunc(w.serveDNS)}
		w.runUntilCleanup(func() { _ = names.ActivateAndServe() }, func() { _ = l.Close() })
		tcp, err := net.Listen("tcp", "10.0.0.254:53")
		if err != nil {
			return err
		}
		long := &dns.Server{Listener: tcp, Handler: names.Handler}
		w.runUntilCleanup(func() { _ = long.ActivateAndServe() }, func() { _ = tcp.Close() })
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

// worldWebhook is the URL of the world's webhook.
const worldWebhook = "http://10.0.0.254:8065/hook"

// webhookAlert is an alert in a notification.
type webhookAlert struct{ Name, Status, Summary string }

// serveWebhook records a notification, and who has sent it.
func (w *world) serveWebhook(_ http.ResponseWriter, r *http.Request) {
	var notification struct {
		Text   string
		Alerts []webhookAlert
	}
	_ = json.NewDecoder(r.Body).Decode(&notification) // a heartbeat has no body
	if len(notification.Alerts) == 0 {                // a chat message
		notification.Alerts = []webhookAlert{{Summary: notification.Text}}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // the server has set it
	w.notifiers = append(w.notifiers, host)
	w.announced = append(w.announced, notification.Alerts...)
}

// expectNotifiers checks that the webhook has been called from these addresses.
func (w *world) expectNotifiers(want ...string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if got := slices.Compact(slices.Sorted(slices.Values(w.notifiers))); !slices.Equal(got, want) {
		w.t.Errorf("the webhook was called from %q, want %q", got, want)
	}
}

// checkOutsideRecipient rejects the user "gone", and defers all other mail to mx.slow.example.
func checkOutsideRecipient(m smtptest.Message, to string) error {
	if err := rejectGone(m, to); err != nil {
		return err
	}
	if strings.HasPrefix(m.Local.String(), hostsOutside["mx.slow.example"]+":") {
		return smtptest.ReplyError("451 4.3.2 Our disk is full")
	}
	return nil
}

// checkPassword returns the provider's reply to a password.
func (w *world) checkPassword(user, password string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	want, known := w.passwords[user]
	return loginReply(known && password == want)
}

// checkToken returns the provider's reply to an OAuth token.
func (w *world) checkToken(_, token string) error {
	servers := slices.Collect(maps.Values(w.tokenServers))
	return loginReply(slices.ContainsFunc(servers, func(s *oauthtest.Server) bool { return s.Valid(token) }))
}

// arrived returns the messages with the subject that have left the machines, first those sent without a login.
func (w *world) arrived(subject string) []smtptest.Message {
	return slices.Concat(w.mail.WithSubject(subject), w.provider.WithSubject(subject))
}

// runUntilCleanup calls run in a goroutine. When the test ends, it calls end and waits for run to return.
func (w *world) runUntilCleanup(run, end func()) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		run()
	}()
	w.t.Cleanup(func() {
		end()
		<-ended
	})
}

// startACME runs a test CA at the address of Let's Encrypt.
func (w *world) startACME() {
	w.t.Helper()
	program := testenv.RequireProgram(w.t, "pebble", "pebble")
	config := filepath.Join(w.dir, "pebble.json")
	text := fmt.Sprintf(`{"pebble": {"listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000", "httpPort": 80, "tlsPort": 443, "certificate": %q, "privateKey": %q}}`,
		filepath.Join(w.dir, "outside.pem"), filepath.Join(w.dir, "outside.key"))
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(w.dir, "outside.pem"), filepath.Join(w.dir, "outside.key"))
	if err != nil {
		w.t.Fatal(err)
	}
	space := fmt.Sprintf("/proc/%d/ns/net", w.pid)
	pebble := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "https", "127.0.0.1:14000"
			if r.In.URL.Path == "/directory" {
				r.Out.URL.Path = "/dir"
			}
		},
		Transport: &http.Transport{
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
			DialContext: func(context.Context, string, string) (conn net.Conn, err error) {
				err = errors.Join(inject.InNamespace(space, func() error {
					conn, err = net.Dial("tcp", "127.0.0.1:14000")
					return err
				}))
				return conn, err
			},
		},
	}
	err = inject.InNamespace(space, func() error {
		l, err := net.Listen("tcp", "10.0.0.254:443")
		if err != nil {
			return err
		}
		server := &http.Server{Handler: pebble, TLSConfig: &tls.Config{Certificates: []tls.Certificate{pair}}}
		w.runUntilCleanup(func() { _ = server.ServeTLS(l, "", "") }, func() { _ = server.Close() })
		log, err := os.Create(filepath.Join(w.dir, "pebble.log"))
		if err != nil {
			return err
		}
		defer log.Close()
		cmd := exec.Command(program, "-config", config, "-dnsserver", "10.0.0.254:53")
		cmd.Stdout, cmd.Stderr = log, log
		cmd.Env = append(os.Environ(), "PEBBLE_VA_NOSLEEP=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := cmd.Start(); err != nil {
			return err
		}
		w.t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		})
		return nil
	})
	if err != nil {
		w.t.Fatal(err)
	}
	waitFor(w.t, "the test CA to listen", func(context.Context) bool { // a node backs off after a failed order
		return inject.InNamespace(space, func() error {
			conn, err := net.Dial("tcp", "127.0.0.1:14000")
			if err != nil {
				return err
			}
			return conn.Close()
		}) == nil
	})
}

// setOwnMX publishes the MX host of corp.example.
func (w *world) setOwnMX(host string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.ownMX = host
}

// serveDNS answers DNS queries for the recipes.
func (w *world) serveDNS(out dns.ResponseWriter, q *dns.Msg) {
	m := new(dns.Msg)
	m.SetReply(q)
	m.RecursionAvailable = true
	name := strings.TrimSuffix(strings.ToLower(q.Question[0].Name), ".")
	address, host := hostsOutside[name]
	if n, ok := strings.CutPrefix(name, "mx"); ok && strings.HasSuffix(n, ".corp.example") {
		address, host = "10.0.0."+n[:1], true
	}
	w.mu.Lock()
	ownMX := w.ownMX
	w.mu.Unlock()
	exchanger := map[string]string{
		"corp.example": ownMX, "else.example": "mx.else.example", "archive.example": "mx.else.example", "slow.example": "mx.slow.example",
	}[name]
	record := ""
	switch q.Question[0].Qtype {
	case dns.TypeA:
		if name == "2.113.0.203.zen.spamhaus.org" {
			address = "127.0.0.2"
		}
		if address != "" {
			record = "A " + address
		}
	case dns.TypeTXT:
		w.mu.Lock()
		record = w.published[name]
		w.mu.Unlock()
	case dns.TypeMX:
		if exchanger != "" {
			record = "MX 10 " + exchanger + "."
		}
	}
	if record != "" {
		if rr, err := dns.NewRR(q.Question[0].Name + " 60 IN " + record); err == nil {
			m.Answer = append(m.Answer, rr)
		}
	} else {
		if !host && exchanger == "" {
			m.Rcode = dns.RcodeNameError
		}
		soa, _ := dns.NewRR("example. 60 IN SOA ns.example. noc.example. 1 60 60 60 60")
		m.Ns = append(m.Ns, soa)
	}
	if out.LocalAddr().Network() == "udp" {
		m.Truncate(dns.MinMsgSize)
	}
	_ = out.WriteMsg(m)
}

// run runs a shell command on the first machine and returns its output.
func (w *world) run(command string) (printed string, err error) {
	return w.execute("on", "mx1", "bash", "-c", command)
}

// execute runs a program in the world, outside its machines, and returns its output.
func (w *world) execute(program ...string) (printed string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), w.timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", append([]string{"--target", fmt.Sprint(w.pid), "--mount", "--net", "--pid"}, program...)...)
	env, readErr := os.ReadFile(fmt.Sprintf("/proc/%d/environ", w.pid))
	if readErr != nil {
		return "", readErr
	}
	cmd.Env = strings.Split(strings.TrimSuffix(string(env), "\x00"), "\x00")
	cmd.WaitDelay = time.Second
	var out, errs strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err = cmd.Run(); err != nil {
		err = fmt.Errorf("%w: %s", err, errs.String())
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range regexp.MustCompile(`(?m)^(\S+)\. (?:IN )?(TXT .*)$`).FindAllStringSubmatch(out.String(), -1) {
		w.published[m[1]] = m[2]
	}
	return strings.ReplaceAll(out.String(), "issuer=CN = Pebble Intermediate CA", "issuer=C = US, O = Let's Encrypt, CN ="), err
}
