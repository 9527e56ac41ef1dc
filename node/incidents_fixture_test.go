package node

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"mime/quotedprintable"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/timeutil"
	"quorumta/node/setup"
	"quorumta/smtp/smtptest"
	"quorumta/test/sim"
)

// stageSecret is the smarthost's password, a part of each URL, and the subject of all mail.
const stageSecret = "plumtree7731"

// stageHosts maps the nodes to their addresses in the simulated network.
var stageHosts = map[string]string{"n1": "10.0.0.1", "n2": "10.0.0.2", "n3": "10.0.0.3"}

// stageEdits changes the configuration that "init --postmaster --smarthost" writes.
var stageEdits = []string{
	", tls: verify}", "}",
	"password_file: ", "over: clear, password_file: ",
	"    - {name: authenticated,", "    - {name: shop, if: sender.local == \"shop\", application: shop}\n    - {name: authenticated,",
	"    - {name: postmaster, mail:", "    - {name: hook, webhook: {url: \"http://192.0.2.80/" + stageSecret + "\"}}\n    - {name: postmaster, mail:",
	"  channels:", "  heartbeat: {url: \"http://192.0.2.80/" + stageSecret + "\", interval: 10s}\n  channels:",
	"\ndsn:", "\ndns: {zones: {example: {file: ../empty.zone}, arpa: {file: ../empty.zone}}}\ndsn:",
	"\nretry:", "\nrates: [{name: quota, if: sender.local == \"shop\", per: message.application, recipients: 15/1m}]\nretry:",
}

// stagedAlert is an alert as the webhook has received it.
type stagedAlert struct{ ID, Name, Status, Severity, Summary, Reply string }

// stage is a cluster of three whole nodes with a smarthost, a webhook receiver and an application that keeps sending.
// It runs in virtual time.
type stage struct {
	t       *testing.T
	dir     string
	network *sim.Network
	disks   map[string]*sim.Disk
	nodes   map[string]*node
	stops   map[string]func()
	// edits are pairs of old and new text for the configuration.
	edits []string
	// pause follows the first start of each node.
	pause time.Duration
	// quiet omits the application. stopSmarthost closes the smarthost's port and its connections.
	quiet         bool
	stopSmarthost func()
	// equip, if set, completes the machine and the configuration of a node before each start.
	equip func(name string, m *machine, f *config.File)

	mu sync.Mutex // guards all below
	// loginReply and rcptReply are the smarthost's replies, or nil if it works.
	loginReply, rcptReply error
	// dataDelay is how long the smarthost takes to answer the final dot.
	dataDelay time.Duration
	// alerts, titles and texts are what the webhook has received, and mails the bodies of the mail to the postmaster.
	alerts               []stagedAlert
	titles, texts, mails []string
	bounces              int
	lastHeartbeat        time.Time
}

const emptyZone = "@ 60 SOA ns. root. 1 60 60 60 60\n"

// newEmptyStage returns a stage without a configuration.
func newEmptyStage(t *testing.T) *stage {
	return &stage{t: t, dir: t.TempDir(), network: sim.NewNetwork(), disks: map[string]*sim.Disk{}, nodes: map[string]*node{}, stops: map[string]func(){}}
}

// newStage starts the nodes, with a pause after each.
func newStage(t *testing.T, stalls *sim.StallResolver, pause time.Duration) *stage {
	s := newEmptyStage(t)
	s.pause = pause
	s.open(stalls)
	return s
}

// open configures and starts the nodes and the application.
func (s *stage) open(stalls *sim.StallResolver) {
	t := s.t
	s.edits = stageEdits
	names := slices.Sorted(maps.Keys(stageHosts))
	s.must(setup.Write(setup.Plan{
		Dir: s.dir, Nodes: setup.PlanNodesOnHosts(stageHosts, names, 7900), Domain: "corp.example", Postmaster: "ops@corp.example", Now: time.Now(),
		Smarthost: "192.0.2.25:587", Login: &setup.SmarthostLogin{User: "relay@corp.example", Password: []byte(stageSecret)},
		Trust: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
	}))
	s.startAll(stalls, names)
	if s.quiet {
		return
	}
	var sending sync.WaitGroup
	t.Cleanup(sending.Wait)
	sending.Go(func() {
		for i := 0; t.Context().Err() == nil; i++ {
			time.Sleep(5 * time.Second)
			_ = s.submit(names[i%len(names)], "app@corp.example", fmt.Sprintf("user%d@example%d.example", i, i%7)) // the node may be down
		}
	})
}

// startAll starts the servers and the named nodes.
func (s *stage) startAll(stalls *sim.StallResolver, names []string) {
	s.must(os.WriteFile(filepath.Join(s.dir, "empty.zone"), []byte(emptyZone), 0o600))
	s.startServers()
	s.t.Cleanup(s.close)
	for _, name := range names {
		s.disks[name] = stalls.NewDisk()
		s.start(name)
		time.Sleep(s.pause)
	}
}

func (s *stage) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// locked calls f with the mutex held.
func (s *stage) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// start runs a node without the listeners that need the operating system's network.
func (s *stage) start(name string) {
	if stop := s.stops[name]; stop != nil {
		stop()
	}
	path := filepath.Join(s.dir, name, "quorumta.yaml")
	text, err := os.ReadFile(path)
	s.must(err)
	if !strings.Contains(string(text), stageSecret) {
		s.must(os.WriteFile(path, []byte(strings.NewReplacer(s.edits...).Replace(string(text))), 0o600))
	}
	f, err := config.Load(path, "")
	s.must(err)
	f.Admin = value.Admin{}
	f.Keep.FreeDisk = 16e6                                // which keeps the ballast small
	f.Cluster.Heartbeat = value.Duration(5 * time.Second) // the slowest failover, and the fewest packets to simulate
	f.DataDir = filepath.Join(s.dir, name, "data")
	f.Log.To = filepath.Join(s.dir, name+".log")
	s.must(os.MkdirAll(f.DataDir, 0o700))
	m := machine{network: stageHost{s.network.Host(name), stageHosts[name]}, disk: s.disks[name]}
	if s.equip != nil {
		s.equip(name, &m, f)
	}
	n := &node{startConfig: f, version: "test", machine: m}
	s.nodes[name] = n
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := runNode(ctx, n, nil); err != nil && ctx.Err() == nil {
			s.t.Logf("%s: %v", name, err)
		}
	})
	s.stops[name] = func() {
		cancel()
		running.Wait()
	}
}

// kill disconnects nodes before they can tell the others that they are stopping. It does not wait for them to exit.
func (s *stage) kill(names ...string) {
	for _, name := range names {
		s.network.Crash(name)
		go s.stops[name]()
	}
}

// close stops the nodes, and checks that no secret or subject has left them.
func (s *stage) close() {
	var stopping sync.WaitGroup
	for _, stop := range s.stops {
		stopping.Go(stop)
	}
	stopping.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.t.Logf("notifications:\n%s", strings.Join(s.texts, "---\n"))
	written := slices.Concat(s.texts, s.mails)
	for name := range s.stops {
		text, err := os.ReadFile(filepath.Join(s.dir, name+".log"))
		s.must(err)
		for line := range strings.Lines(string(text)) {
			written = append(written, line)
			if s.t.Failed() && (strings.Contains(line, "alarm") || strings.Contains(line, "notification")) {
				s.t.Logf("%.300s", strings.TrimSpace(line))
			}
		}
	}
	for _, text := range written {
		if strings.Contains(text, stageSecret) {
			s.t.Errorf("a secret or subject appears in %s", text)
		}
	}
}

// submit sends a message through a node.
func (s *stage) submit(node, from string, to ...string) error {
	return s.submitFrom(officeDesktop, node, from, to...)
}

// submitFrom is submit for a client with the given IP address.
func (s *stage) submitFrom(ip, node, from string, to ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	conn, err := s.network.Host(ip).Dial(ctx, stageHosts[node]+":25")
	if err != nil {
		return err
	}
	client := gosmtp.NewClient(conn)
	defer client.Close()
	client.CommandTimeout = 5 * time.Second
	client.SubmissionTimeout = time.Minute
	if err := client.SendMail(from, to, strings.NewReader("From: "+from+"\r\nSubject: "+stageSecret+"\r\n\r\nhello\r\n")); err != nil {
		return err
	}
	return client.Quit()
}

// startServers starts the smarthost and the webhook receiver, both on the host "outside".
func (s *stage) startServers() {
	s.startSmarthost()
	webPort, err := s.network.Host("outside").Listen("192.0.2.80:80")
	s.must(err)
	web := &http.Server{Handler: s}
	go func() { _ = web.Serve(webPort) }()
	s.t.Cleanup(func() {
		s.stopSmarthost()
		_ = web.Close()
		time.Sleep(2 * time.Minute) // lets the timers of closed connections expire
	})
}

// startSmarthost opens the smarthost's port.
func (s *stage) startSmarthost() {
	port, err := s.network.Host("outside").Listen("192.0.2.25:587")
	s.must(err)
	hop := &smtptest.NextHop{InsecureAuth: true, RequireAuth: true, OnLogin: s.checkLogin, OnRcpt: s.checkRecipient, OnData: s.recordMail, Discard: true}
	s.stopSmarthost = sync.OnceFunc(hop.Serve(s.t, port))
}

// ServeHTTP receives a notification or a heartbeat.
func (s *stage) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet {
		s.locked(func() { s.lastHeartbeat = time.Now() })
		return
	}
	var m struct {
		Title, Text string
		Alerts      []stagedAlert
	}
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
		s.t.Errorf("cannot decode a notification: %v", err)
	}
	s.locked(func() {
		s.alerts = append(s.alerts, m.Alerts...)
		s.titles = append(s.titles, m.Title)
		s.texts = append(s.texts, m.Text)
	})
}

// checkLogin returns the smarthost's reply to AUTH.
func (s *stage) checkLogin(_, password string) error {
	if password != stageSecret {
		return gosmtp.ErrAuthFailed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.loginReply
}

// checkRecipient returns the smarthost's reply to RCPT.
func (s *stage) checkRecipient(_ smtptest.Message, to string) error {
	if strings.Contains(to, "unknown") {
		return smtptest.ReplyError("550 5.1.1 User unknown")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rcptReply
}

// recordMail counts the bounces and stores the notifications that reach the smarthost.
func (s *stage) recordMail(m smtptest.Message) error {
	var delay time.Duration
	s.locked(func() { delay = s.dataDelay })
	timeutil.SleepOrWake(s.t.Context(), delay, nil)
	_, encoded, _ := strings.Cut(m.Content, "\r\n\r\n")
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case m.From == "":
		s.bounces++
	case m.From == "relay@corp.example" && slices.Contains(m.To, "ops@corp.example"):
		body, _ := io.ReadAll(quotedprintable.NewReader(strings.NewReader(encoded)))
		s.mails = append(s.mails, string(body))
	}
	return nil
}

// stageHost is a node's access to the simulated network.
type stageHost struct {
	*sim.Host
	ip string
}

func (h stageHost) Listen(address string) (net.Listener, error) {
	_, port, _ := net.SplitHostPort(address)
	l, err := h.Host.Listen(net.JoinHostPort(h.ip, port))
	if port == "25" {
		return addressedClients{l}, err
	}
	return l, err
}

// addressedClients takes the name of a simulated client for its IP address.
type addressedClients struct{ net.Listener }

func (l addressedClients) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return addressedClient{conn}, err
}

type addressedClient struct{ net.Conn }

func (c addressedClient) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.ParseIP(peerName(c.Conn)), Port: 40000}
}
