package faults

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"quorumta/bench/harness"
	"quorumta/bench/inject"
	"quorumta/bench/sink"
	"quorumta/bench/throughput"
)

// testbed is a cluster together with its network namespaces, disks and resolver.
type testbed struct {
	o   Options
	dir string
	lab *inject.Lab // nil without namespaces
	// members are in the order of the trial's nodes. former members have left.
	members       []*member
	formerMembers []*member
	resolver      *inject.DNSServer // nil without namespaces
	trial         *harness.Trial
	// accounts and dial are nil unless the clients log in.
	accounts *throughput.SubmissionSetup
	dial     func(ctx context.Context, address string) (net.Conn, error)
	// inspector checks the mail at the next hop if Options.Mixed is set.
	inspector inspector
	// fallbackCounts is how many messages each node, by its log file, stored in its fallback queue in earlier rounds.
	fallbackCounts map[string]int
	// inDoubt is the number of recipients in doubt before this round.
	inDoubt int64
	// logBytesRead is how many bytes of each node's log earlier rounds have read.
	logBytesRead map[string]int64
}

// member is a node with its namespace and disk, which are nil on a plain testbed.
type member struct {
	*harness.Node // nil until the node is configured
	name          string
	host          *inject.Host
	disk          *inject.Disk
	// closeSocket stops the node's LMTP server. It is nil if there is none.
	closeSocket func()
}

const (
	// diskSize is the size of a sparse disk image.
	diskSize = 8 << 30
	// hopDelay is the next hop's time per message, so that deliveries are in flight when a fault occurs.
	hopDelay = 100 * time.Millisecond
	// logKeep is small so that a node that was down soon needs a snapshot.
	logKeep = "16MB"
	// startTimeout is the timeout for starting a testbed.
	startTimeout = 45 * time.Second
)

// newTestbed starts a cluster in dir. It cleans up if that fails.
func newTestbed(ctx context.Context, o Options, dir string) (*testbed, error) {
	b := &testbed{o: o, dir: dir, logBytesRead: map[string]int64{}, fallbackCounts: map[string]int{}}
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := b.start(starting); err != nil {
		return nil, errors.Join(fmt.Errorf("create the testbed: %w", err), b.close())
	}
	return b, nil
}

// start creates the namespaces and disks, if available, and starts the cluster.
func (tb *testbed) start(ctx context.Context) error {
	if err := os.MkdirAll(tb.dir, 0o755); err != nil {
		return err
	}
	if tb.o.Login {
		var err error
		tb.accounts, err = throughput.NewSubmissionSetup(tb.dir)
		if err != nil {
			return err
		}
		tb.dial = tb.accounts.Dial
	}
	for i := 1; i <= tb.o.Nodes; i++ {
		tb.members = append(tb.members, &member{name: "n" + strconv.Itoa(i)})
	}
	to := harness.TrialOptions{
		Binary: cmp.Or(tb.o.initialBinary, tb.o.Binary), Dir: filepath.Join(tb.dir, "cluster"), Nodes: tb.o.Nodes, Trust: harness.LoopbackNetwork,
		Sink: sink.Mode{Delay: sink.Duration(hopDelay)}, Edit: tb.configure, Smarthost: tb.o.Month || tb.o.smarthost,
	}
	if requirement(needsNamespaces).missing(tb.o.LoopbackOnly) == nil {
		if err := tb.createNetwork(ctx, &to); err != nil {
			return err
		}
	}
	for _, m := range tb.members {
		if err := errors.Join(tb.createDisk(ctx, m), tb.writeForwardFile(m.name)); err != nil {
			return err
		}
	}
	hopTLS, err := tb.createHopTLS()
	if err != nil {
		return err
	}
	to.SinkTLS = hopTLS
	if tb.o.Mixed {
		to.OnTransaction = tb.inspector.inspect
	}
	t, err := harness.StartTrial(ctx, to)
	if err != nil {
		return err
	}
	tb.trial = t
	for i, n := range t.Cluster.Nodes {
		tb.members[i].Node = n
		if err := tb.openSocket(tb.members[i]); err != nil {
			return err
		}
	}
	return tb.mixVersions(ctx)
}

// createDisk gives a member its own disk image, if disk images are available.
func (tb *testbed) createDisk(ctx context.Context, m *member) (err error) {
	if requirement(needsDisks).missing(tb.o.LoopbackOnly) != nil {
		return nil
	}
	name := fmt.Sprintf("disk-%s-%d", m.name, len(tb.formerMembers)) // a lost member's name may be reused
	m.disk, err = inject.NewDisk(ctx, filepath.Join(tb.dir, name+".img"), filepath.Join(tb.dir, name), diskSize)
	return err
}

// createNetwork creates a namespace for each node and a resolver for the next hop's name, and adds them to the
// options.
func (tb *testbed) createNetwork(ctx context.Context, to *harness.TrialOptions) error {
	var names []string
	for _, m := range tb.members {
		names = append(names, m.name)
	}
	var err error
	tb.lab, err = inject.NewLab(ctx, names)
	if err != nil {
		return err
	}
	tb.resolver, err = inject.StartDNSServer(netip.AddrPortFrom(tb.lab.Gateway, 53).String(), tb.lab.Gateway)
	if err != nil {
		return err
	}
	for i, h := range tb.lab.Hosts {
		tb.members[i].host = h
		to.Hosts = append(to.Hosts, h.Address.String())
	}
	to.Trust = tb.lab.Network.String()
	to.SinkListen = netip.AddrPortFrom(tb.lab.Gateway, 25).String()
	to.Launch = func(node string, cmd *exec.Cmd) error { return tb.member(node).host.Start(cmd) }
	return nil
}

// member returns the member with the given name, or nil.
func (tb *testbed) member(name string) *member {
	for _, m := range tb.members {
		if m.name == name {
			return m
		}
	}
	return nil
}

// configure edits a node's configuration to use the testbed's disk and resolver, and to retry and shut down
// quickly.
func (tb *testbed) configure(node string, config []byte) []byte {
	m := tb.member(node)
	config = harness.WithLogKeep(config, logKeep)
	for from, to := range map[string]string{
		"free_disk: 5GB":  "free_disk: 100MB", // from an older init
		": 7d}":           ": 7d, free_disk: 100MB}",
		"per_client: 50,": "per_client: 4000,",
	} {
		config = bytes.Replace(config, []byte(from), []byte(to), 1)
	}
	if !tb.o.Month {
		config = bytes.Replace(config, []byte("F 2h 15m"), []byte("F 2h 1s"), 1)
	}
	if tb.o.Nodes >= 5 && !bytes.Contains(config, []byte("replicas:")) { // older versions of init leave the default of 3
		config = bytes.Replace(config, []byte("\ncluster:\n"), []byte("\ncluster:\n  replicas: 5\n"), 1)
	}
	if tb.accounts != nil {
		config = tb.accounts.Configure(config)
	}
	if tb.o.forwardFile {
		router := fmt.Appendf(nil, "\nrouters:\n  - {name: forward, redirect: {data: '%q'}}\n", ":include:"+tb.forwardFileOf(node))
		config = regexp.MustCompile(`\nrouters:.*\n`).ReplaceAllLiteral(config, router)
	}
	config = tb.routeToHop(node, config)
	if tb.o.Mixed {
		config = tb.addMixedFeatures(config)
	}
	if tb.o.deduplicate || tb.o.Login {
		config = enableDeduplication(config)
	}
	if m.disk != nil {
		config = bytes.Replace(config, []byte("data: data"), []byte("data: "+filepath.Join(m.disk.Dir, "data")), 1)
	}
	add := func(key, value string) { // unless a joining node has inherited the key
		if !bytes.Contains(config, []byte("\n"+key+":")) {
			config = fmt.Appendf(config, "%s: %s\n", key, value)
		}
	}
	add("drain_grace", "1s")
	if tb.lab != nil {
		add("dns", fmt.Sprintf("{servers: [\"%s:53\"]}", tb.lab.Gateway))
	}
	return config
}

// close tears down the testbed. It thaws the disks first, because a process blocked on a frozen disk cannot be
// killed.
func (tb *testbed) close() error {
	var errs []error
	all := append(tb.formerMembers, tb.members...)
	for _, m := range all {
		if m.disk != nil {
			errs = append(errs, m.disk.Thaw())
		}
	}
	if tb.trial != nil {
		tb.trial.Close()
	}
	for _, m := range all {
		if m.closeSocket != nil {
			m.closeSocket()
		}
		if m.disk != nil {
			errs = append(errs, m.disk.Close())
		}
	}
	if tb.resolver != nil {
		errs = append(errs, tb.resolver.Close())
	}
	if tb.lab != nil {
		errs = append(errs, tb.lab.Close())
	}
	return errors.Join(errs...)
}

// tempPrefix starts the names of temporary directories. The process ID and "-" follow it.
const tempPrefix = "quorumta-faults-"

// removeAbandoned removes the disks, namespaces and directories left by killed runs.
func removeAbandoned() error {
	err := inject.SweepDisks(filepath.Join(os.TempDir(), tempPrefix), func(path string) bool { return !isAbandoned(path) })
	if requirement(needsNamespaces).missing(false) == nil {
		err = errors.Join(err, inject.SweepLabs())
	}
	left, _ := filepath.Glob(filepath.Join(os.TempDir(), tempPrefix+"*")) // the pattern is valid
	for _, dir := range left {
		if isAbandoned(dir) {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return err
}

// isAbandoned reports whether path is in a temporary directory whose process has exited.
func isAbandoned(path string) bool {
	digits, _, _ := strings.Cut(strings.TrimPrefix(path, filepath.Join(os.TempDir(), tempPrefix)), "-")
	pid, err := strconv.Atoi(digits)
	return err == nil && syscall.Kill(pid, 0) == syscall.ESRCH
}
