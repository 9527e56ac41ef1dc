package hopcheck

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/admin/api"
	"quorumta/cluster/health"
	"quorumta/cluster/wire"
	"quorumta/config"
	"quorumta/delivery"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/suspension"
	"quorumta/dns"
	"quorumta/internal/rpc"
	"quorumta/toolchain/compile"
)

// Settings that tests combine.
const (
	checking  = "next_hop_check: {interval: 15m}\n"
	oneHost   = "routers: [{name: out, hosts: [a.example]}]\n"
	twoHosts  = "routers: [{name: out, hosts: [a.example], fallback: [b.example]}]\n"
	loggingIn = "transports: [{name: smtp, smtp: {auth: {user: relay, password_file: password, over: clear}}}]\n"
)

// hostNames lists the hosts of the simulated network. Each has two addresses, and is its own MX.
var hostNames = []string{"a.example", "b.example"}

// fixture is a Checker on a simulated network.
type fixture struct {
	*Checker
	route.Resolver // supplies the methods that no test needs
	t              *testing.T
	dir            string
	members        []health.NodeStatus
	handler        wire.Handler

	mu sync.Mutex // guards the fields below
	// replies overrides replies, by "HOST VERB". The verb DIAL makes a firewall drop the packets, and "hang" is no reply.
	replies map[string]string
	// password is the one that the hosts accept, and received holds "HOST COMMAND" for all commands.
	password string
	received []string
}

// withFixture runs test as a subtest in virtual time.
func withFixture(t *testing.T, name, settings string, test func(*fixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			f := &fixture{t: t, dir: t.TempDir(), replies: map[string]string{}, password: "sesame", members: []health.NodeStatus{{Name: "n1"}}}
			for _, file := range []string{"ca.pem", "node.pem", "node.key", "password"} {
				f.write(file, "sesame\n")
			}
			tasks := delivery.NewProbeScheduler()
			var err error
			f.Checker, err = New(Options{
				OnReached: func([]route.Host) {},
				Node:      f, Sites: site.New(site.Options{Dial: f.dial}), Suspensions: suspension.NewWatcher(suspension.Options{Now: time.Now}),
				Log: slog.New(slog.NewTextHandler(t.Output(), nil)), Meter: noop.Meter{},
				Schedule: func(name string, after time.Duration, run func(context.Context) time.Duration) {
					tasks.Schedule(name, time.Now().Add(after), run)
				},
			})
			f.must(err)
			f.configure(settings)
			var running sync.WaitGroup
			running.Go(func() {
				for ; t.Context().Err() == nil; time.Sleep(500 * time.Millisecond) {
					for _, run := range tasks.TakeTasks(time.Now) {
						run(t.Context())
					}
				}
			})
			running.Go(func() { _ = f.Run(t.Context()) })
			t.Cleanup(running.Wait)
			test(f)
		})
	})
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) write(name, text string) {
	f.must(os.WriteFile(filepath.Join(f.dir, name), []byte(text), 0o600))
}

// configure applies settings as a reload does.
func (f *fixture) configure(settings string) {
	f.write("quorumta.yaml", `node: n1
hostname: n1.corp.example
postmaster: ops@corp.example
cluster: {members: {n1: "127.0.0.1:7900"}, tls: {ca: ca.pem, cert: node.pem, key: node.key}}
`+settings)
	file, err := config.Load(filepath.Join(f.dir, "quorumta.yaml"), "")
	f.must(err)
	s := Settings{File: file}
	s.Router, err = compile.Routers(file, route.Options{Resolver: f}, nil, f.o.Log)
	f.must(err)
	s.Outgoing, err = compile.Outgoing(file, compile.NewSigningKeyCache(f.o.Log), nil)
	f.must(err)
	s.Rewrites, err = compile.Rewrites(file)
	f.must(err)
	transports, err := compile.Transports(file)
	f.must(err)
	f.o.Sites.SetTransports(transports)
	f.Configure(s)
}

func (f *fixture) Nodes() []health.NodeStatus      { return f.members }
func (f *fixture) Handle(_ string, h wire.Handler) { f.handler = h }

// Call treats all nodes but n1 as older versions.
func (f *fixture) Call(ctx context.Context, node, _ string, request []byte) ([]byte, error) {
	if node != "n1" {
		return nil, rpc.ErrNoMethod
	}
	return f.handler(ctx, node, request)
}

func (f *fixture) LookupHost(_ context.Context, name string) ([]netip.Addr, dns.Origin, error) {
	i := slices.Index(hostNames, name)
	if i < 0 {
		return nil, dns.Origin{}, dns.ErrNotFound
	}
	return []netip.Addr{netip.AddrFrom4([4]byte{10, 0, byte(i), 1}), netip.AddrFrom4([4]byte{10, 0, byte(i), 2})}, dns.Origin{Name: name}, nil
}

func (f *fixture) LookupConfigured(ctx context.Context, name string) (dns.HostResult, error) {
	addrs, _, err := f.LookupHost(ctx, name)
	return dns.HostResult{Name: name, Addrs: addrs}, err
}

func (f *fixture) LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error) {
	_, origin, err := f.LookupHost(ctx, domain)
	if err != nil {
		return nil, origin, err
	}
	return []dns.MX{{Host: domain}}, origin, nil
}

// dial connects to a simulated host.
func (f *fixture) dial(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	host := hostNames[to.Addr().As4()[2]]
	if f.replyTo(host, "DIAL") == "hang" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		lines := bufio.NewScanner(server)
		for line := "GREETING"; ; line = lines.Text() {
			if reply := f.replyTo(host, line); reply != "hang" {
				fmt.Fprint(server, reply+"\r\n")
			}
			if !lines.Scan() {
				return
			}
		}
	}()
	return client, nil
}

// replyTo records a command and returns its reply.
func (f *fixture) replyTo(host, line string) string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.received = append(f.received, host+" "+line)
	verb, _, _ := strings.Cut(line, " ")
	switch {
	case f.replies[host+" "+verb] != "":
		return f.replies[host+" "+verb]
	case verb == "GREETING":
		return "220 " + host
	case verb == "EHLO":
		return "250-" + host + "\r\n250 AUTH PLAIN"
	case line == "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00relay\x00"+f.password)):
		return "235 2.7.0 Welcome"
	case verb == "AUTH":
		return "535 5.7.8 Bad password"
	}
	return "250 Ok"
}

// reply changes an entry of f.replies.
func (f *fixture) reply(command, reply string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.replies[command] = reply
}

// requirePassword changes the password that the hosts accept.
func (f *fixture) requirePassword(password string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.password = password
}

// expectCommands checks how many of the received commands contain part.
func (f *fixture) expectCommands(part string, want int) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := strings.Count(strings.Join(f.received, "\n"), part); got != want {
		f.t.Errorf("%q was received %d times, want %d", part, got, want)
	}
}

// expectFailures lets time pass, and then checks that each failure, as "HOP REPLY" in order, contains its part.
func (f *fixture) expectFailures(after time.Duration, parts ...string) {
	f.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	var got []string
	for name, x := range f.failures() {
		got = append(got, name+" "+describeFailure(x))
	}
	slices.Sort(got)
	if !slices.EqualFunc(got, parts, strings.Contains) {
		f.t.Errorf("the failures are %q, want %q", got, parts)
	}
}

// test runs a test, and returns each hop of n1 with its last step.
func (f *fixture) test(q api.DeliveryTestRequest) string {
	f.t.Helper()
	report, err := f.Test(f.t.Context(), q)
	f.must(err)
	var hops []string
	for _, h := range report.Nodes[0].Hops {
		last := h.Steps[len(h.Steps)-1]
		hops = append(hops, strings.TrimSpace(fmt.Sprint(h.Hop, " ", last.Stage, " ", last.Result)))
	}
	return string(report.Result) + ": " + strings.Join(hops, ", ")
}
