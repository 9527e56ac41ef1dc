package readiness

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/keepalived"
	"quorumta/internal/timeutil"
)

const (
	// keepalivedReadInterval is how often the file is read.
	keepalivedReadInterval = time.Second
	// maxHealthCheckGap exceeds the interval of keepalived's health check plus its timeout.
	maxHealthCheckGap = 8 * time.Second
)

// FloatingNode is the configuration of the local node.
type FloatingNode struct {
	// ConfigPath is the path of its configuration file, or "" if that is the default.
	ConfigPath string
	// MetricsAddress is its admin.metrics, and Listeners holds the addresses of its listeners.
	MetricsAddress string
	Listeners      []string
}

// FloatingOptions holds the dependencies of a FloatingMonitor. All fields are required, and the functions are called concurrently.
type FloatingOptions struct {
	// Path names keepalived.conf.
	Path string
	Node func() FloatingNode
	// AcceptsMail reports whether keepalived's health check would succeed, and Stopping whether the node is draining.
	AcceptsMail, Stopping func() bool
	Addresses             func() ([]keepalived.LocalAddress, error)
	Dial                  func(ctx context.Context, address string) (net.Conn, error)
}

// FloatingMonitor observes the cluster's floating address on this node.
// It implements alert.Floating. It is safe for concurrent use.
//
// It changes nothing: keepalived moves the address. The evidence is the installed keepalived.conf, the machine's
// interfaces, and the health checks that keepalived sends.
type FloatingMonitor struct {
	o FloatingOptions

	mu    sync.Mutex // guards seen
	state floatingState
}

// floatingState is the state of a FloatingMonitor.
type floatingState struct {
	file keepalived.File
	// expectedSince is when the node began to expect health checks, and checkedAt when it received the last one.
	expectedSince, checkedAt time.Time
	// known holds the addresses that nodes have installed.
	known []api.NodeAddress
}

// NewFloatingMonitor returns a FloatingMonitor that has read the file.
func NewFloatingMonitor(o FloatingOptions) *FloatingMonitor {
	m := &FloatingMonitor{o: o}
	m.readFile()
	return m
}

// Run follows the file until ctx ends. No other method reads it, so that a hung disk cannot block them.
func (m *FloatingMonitor) Run(ctx context.Context) error {
	m.mu.Lock()
	m.state.expectedSince = time.Now() // opening the stores can take long
	m.mu.Unlock()
	for timeutil.Sleep(ctx, timeutil.UntilAlignedTick(keepalivedReadInterval)) {
		m.readFile()
	}
	return nil
}

// RecordCheck records a request for /readyz?fallback, whose parameter has the given value.
func (m *FloatingMonitor) RecordCheck(value string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// With an older file, keepalived cannot be told from a load balancer.
	if value == keepalived.CheckMarker || !m.state.file.SendsCheckMarker() {
		m.state.checkedAt = time.Now()
	}
}

// IsChecked reports whether the node has recently received a health check that RecordCheck counts.
func (m *FloatingMonitor) IsChecked() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.state.checkedAt) <= maxHealthCheckGap
}

// SetKnownAddresses sets the addresses that Status reports in addition to the installed one.
func (m *FloatingMonitor) SetKnownAddresses(known []api.NodeAddress) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state.known = known
}

// Probe reports whether a TCP connection to host:port succeeds.
func (m *FloatingMonitor) Probe(ctx context.Context, address string) bool {
	conn, err := m.o.Dial(ctx, address)
	if err != nil {
		return false
	}
	_ = conn.Close() // nothing was sent
	return true
}

// Status returns the node's report about each address. It returns nil only if the interfaces cannot be listed.
func (m *FloatingMonitor) Status() []api.NodeAddress {
	m.mu.Lock()
	h := floatingHost{floatingState: m.state}
	m.mu.Unlock()
	all := []api.NodeAddress{}
	if !h.file.IsStandard() && len(h.known) == 0 {
		return all
	}
	var err error
	h.addresses, err = m.o.Addresses()
	if err != nil {
		return nil
	}
	h.node = m.o.Node()
	h.acceptsMail = len(h.node.Listeners) > 0 && m.o.AcceptsMail()
	h.stopping = m.o.Stopping()
	if h.file.IsStandard() {
		if a := h.describe(h.file.Address, h.file.RouterID); a.Installed {
			all = append(all, a)
		}
	}
	for _, k := range h.known {
		address, err := netip.ParseAddr(k.Address)
		if err == nil && !slices.ContainsFunc(all, func(a api.NodeAddress) bool { return a.Address == k.Address }) {
			all = append(all, h.describe(address, k.RouterID))
		}
	}
	return all
}

// readFile updates the file. After a temporary error, such as a lack of file descriptors, it keeps the previous one.
func (m *FloatingMonitor) readFile() {
	file, err := keepalived.Read(m.o.Path)
	if errors.Is(err, fs.ErrPermission) { // our own files are readable
		file.Origin = keepalived.OriginCustom
	} else if err != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if file.IsStandard() && !m.state.file.IsStandard() {
		m.state.expectedSince = time.Now()
	}
	m.state.file = file
}

// KeepalivedWarning returns a warning if keepalived, with the file at path, could not check the node. Otherwise it
// returns "".
func KeepalivedWarning(path string, n FloatingNode) string {
	file, err := keepalived.Read(path)
	if err != nil || !file.IsStandard() || file.HealthCheckReaches(n.MetricsAddress) || n.port(file.Address) == "" || !n.owns(file) {
		return ""
	}
	_, port, _ := net.SplitHostPort(file.Metrics)
	text := fmt.Sprintf("admin.metrics is %q, but keepalived checks this node at %s, so with that setting it cannot hold the floating address %s; set it to %q",
		n.MetricsAddress, file.Metrics, file.Address, ":"+port)
	if n.MetricsAddress == "" {
		return text
	}
	return text + ", or run quorumta cluster floating-address " + file.Address.String() + " right after you restart the node"
}
