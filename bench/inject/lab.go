package inject

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
)

// labPrefix starts every name in a lab. The process ID follows, then "-" and the host name, or "v" and the host
// number.
const labPrefix = "qf"

// Lab is a bridge with attached hosts.
//
// Each host is a network namespace with one interface, eth0, and one address. The calling process is on the bridge and
// acts as the gateway. Packets are dropped or delayed at the receiver, so a path can be cut in one direction and the
// sender gets no error.
//
// A lab requires root, iproute2, and iptables with the NFQUEUE target. All names include the process ID, so several
// labs can coexist.
type Lab struct {
	Hosts []*Host
	// Gateway is the bridge's address, at which hosts reach the calling process.
	Gateway netip.Addr
	// Network contains all of the lab's addresses.
	Network netip.Prefix

	bridge string
}

// Host is one network namespace.
type Host struct {
	Name    string
	Address netip.Addr

	namespace string // name of the namespace
	link      string // the bridge's end of the veth pair
	bridge    string
}

// NamespacesAvailable returns an error if labs cannot be created on this machine.
func NamespacesAvailable() error {
	if os.Geteuid() != 0 {
		return errors.New("network namespaces require root")
	}
	for program, pkg := range map[string]string{"ip": "iproute2", "iptables-restore": "iptables"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("%s not found; run apt-get install %s", program, pkg)
		}
	}
	return nil
}

// NewLab creates a bridge and one host per name. It cleans up if that fails.
func NewLab(ctx context.Context, names []string) (*Lab, error) {
	network, err := freeNetwork()
	if err != nil {
		return nil, err
	}
	l := &Lab{Network: network, Gateway: network.Addr().Next(), bridge: labPrefix + strconv.Itoa(os.Getpid())}
	// Without a MAC address of its own, the bridge would change it as hosts come and go.
	mac := net.HardwareAddr(append([]byte{2, 0}, l.Gateway.AsSlice()...))
	batch := fmt.Sprintf("link add %[1]s address %[4]s type bridge\naddr add %[2]s/%[3]d dev %[1]s\nlink set %[1]s up\n",
		l.bridge, l.Gateway, network.Bits(), mac)
	if err := runIP(ctx, batch); err != nil {
		return nil, errors.Join(fmt.Errorf("create the bridge: %w", err), l.Close())
	}
	for _, name := range names {
		if _, err := l.Add(ctx, name); err != nil {
			return nil, errors.Join(err, l.Close())
		}
	}
	return l, nil
}

// Add creates another host.
func (l *Lab) Add(ctx context.Context, name string) (*Host, error) {
	n := len(l.Hosts) + 1
	address := l.Gateway
	for range n {
		address = address.Next()
	}
	h := &Host{Name: name, Address: address, namespace: l.bridge + "-" + name, link: fmt.Sprintf("%sv%d", l.bridge, n), bridge: l.bridge}
	l.Hosts = append(l.Hosts, h)
	outside := fmt.Sprintf("netns add %[1]s\nlink add %[2]s type veth peer name eth0 netns %[1]s\nlink set %[2]s master %[3]s up\n",
		h.namespace, h.link, l.bridge)
	inside := fmt.Sprintf("link set lo up\naddr add %s/%d dev eth0\nlink set eth0 up\nroute add default via %s\n",
		h.Address, l.Network.Bits(), l.Gateway)
	err := runIP(ctx, outside)
	if err == nil {
		err = runIP(ctx, inside, "-n", h.namespace)
	}
	if err != nil {
		return nil, fmt.Errorf("create host %s: %w", name, err)
	}
	return h, nil
}

// Close removes the hosts and the bridge. A namespace with running processes survives, disconnected.
func (l *Lab) Close() error {
	var errs []error
	for _, h := range l.Hosts {
		// The kernel removes a namespace's links lazily, but the name must be free at once.
		if _, err := net.InterfaceByName(h.link); err == nil {
			errs = append(errs, runIP(context.Background(), "link del "+h.link+"\n"))
		}
		if _, err := os.Stat(runDir + h.namespace); err == nil {
			errs = append(errs, runIP(context.Background(), "netns del "+h.namespace+"\n"))
		}
	}
	if _, err := net.InterfaceByName(l.bridge); err == nil {
		errs = append(errs, runIP(context.Background(), "link del "+l.bridge+"\n"))
	}
	return errors.Join(errs...)
}

// runDir is where iproute2 keeps named namespaces.
const runDir = "/run/netns/"

// SweepLabs removes the namespaces and bridges left by killed processes.
func SweepLabs() error {
	var errs []error
	spaces, err := os.ReadDir(runDir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, s := range spaces {
		if isAbandonedLab(s.Name()) {
			errs = append(errs, runIP(context.Background(), "netns del "+s.Name()+"\n"))
		}
	}
	links, err := net.Interfaces()
	if err != nil {
		return err
	}
	for _, i := range links {
		if isAbandonedLab(i.Name) && !strings.Contains(i.Name, "v") { // veth pairs disappear with their namespaces
			errs = append(errs, runIP(context.Background(), "link del "+i.Name+"\n"))
		}
	}
	return errors.Join(errs...)
}

// isAbandonedLab reports whether name belongs to a lab whose process has exited. Such a name starts with labPrefix
// and the process ID.
func isAbandonedLab(name string) bool {
	rest, ok := strings.CutPrefix(name, labPrefix)
	digits := strings.IndexFunc(rest, func(r rune) bool { return r < '0' || r > '9' })
	if digits < 0 {
		digits = len(rest)
	}
	pid, err := strconv.Atoi(rest[:digits])
	return ok && err == nil && syscall.Kill(pid, 0) == syscall.ESRCH
}

// freeNetwork returns a /24 in 10.128.0.0/9 that overlaps no local network. The search starts at an offset
// derived from the process ID.
func freeNetwork() (netip.Prefix, error) {
	used, err := net.InterfaceAddrs()
	if err != nil {
		return netip.Prefix{}, err
	}
	for i := range 1 << 15 {
		n := (os.Getpid() + i) % (1 << 15)
		p := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(128 + n>>8), byte(n), 0}), 24)
		free := true
		for _, a := range used {
			other, err := netip.ParsePrefix(a.String())
			free = free && (err != nil || !other.Overlaps(p))
		}
		if free {
			return p, nil
		}
	}
	return netip.Prefix{}, errors.New("no free subnet in 10.128.0.0/9")
}

// runIP runs ip(8) with a batch of commands, one per line.
func runIP(ctx context.Context, batch string, args ...string) error {
	return runWithInput(ctx, batch, "ip", append(args, "-batch", "-")...)
}

// runWithInput runs a command with input on its standard input, and includes its output in the error.
func runWithInput(ctx context.Context, input, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, bytes.TrimSpace(out))
	}
	return nil
}
