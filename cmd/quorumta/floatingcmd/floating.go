// Package floatingcmd sets up keepalived, which keeps a floating address on a node that accepts mail.
//
// It fills in the keepalived.conf of the installed package, and starts the service. That file is the only state, from
// which the node learns the address. Only Setup.Install changes the machine.
package floatingcmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/keepalived"
	"quorumta/internal/textfile"
	"quorumta/node/setup"
)

// Request holds the administrator's choices.
type Request struct {
	Address string
	// RouterID overrides the VRRP router ID, unless it is nil.
	RouterID *int
	// Force accepts an address at which an unknown host responds.
	Force bool
	// Joining is set for a node that is about to join a cluster.
	Joining bool
}

// Setup is a request that this machine can fulfill.
type Setup struct {
	keepalived.Settings
	force bool
	// hasRouterID is set if the router ID was given or installed, and not derived.
	hasRouterID bool
	// hasPeers is set if another node may already hold the address.
	hasPeers bool
	// packagedConfig is the package's keepalived.conf, and installed the result of an earlier run, or "".
	packagedConfig, installedConfig string
	// port is the port at which the nodes accept mail.
	port string
}

// Prepare checks a request against this machine's programs, network and keepalived configuration.
func Prepare(ctx context.Context, r Request) (*Setup, error) {
	address, err := netip.ParseAddr(r.Address)
	if err != nil || !address.Is4() || !address.IsGlobalUnicast() {
		return nil, usageErrorf("%q cannot be the floating address; use an unused IPv4 address without a prefix length, such as 10.0.0.10", r.Address)
	}
	if r.RouterID != nil && (*r.RouterID < 1 || *r.RouterID > keepalived.MaxRouterID) {
		return nil, usageErrorf("--router-id must be between 1 and %d", keepalived.MaxRouterID)
	}
	s := &Setup{Address: address, RouterID: keepalived.DefaultRouterID(address), force: r.Force, hasPeers: r.Joining, port: keepalived.SMTPPort}
	if err := s.adoptInstalled(ctx); err != nil {
		return nil, err
	}
	s.hasRouterID = r.RouterID != nil || s.installedConfig != ""
	if r.RouterID != nil {
		s.RouterID = *r.RouterID
	}
	local, err := keepalived.LocalAddresses()
	if err != nil {
		return nil, err
	}
	s.Interface, err = chooseInterface(local, address, s.installedConfig != "")
	if err != nil {
		return nil, err
	}
	if err := checkPrograms(); err != nil {
		return nil, err
	}
	s.packagedConfig, err = readPackagedConfig()
	if err != nil {
		return nil, err
	}
	return s, nil
}

// adoptInstalled takes the router ID from the file of an earlier run. It fails if keepalived has another purpose.
func (s *Setup) adoptInstalled(ctx context.Context) error {
	installed, err := readInstalledConfig(keepalived.InstalledPath)
	s.installedConfig = installed.Text
	switch {
	case err != nil:
		return err
	case s.installedConfig == "" && isActive(ctx):
		return errors.New("keepalived is running with a configuration that quorumta did not write; if it is not needed, run systemctl stop keepalived")
	case s.installedConfig == "":
		return nil
	}
	if installed.Address != s.Address {
		return fmt.Errorf("this machine is already set up for the floating address %s; to change it, %s", installed.Address, undoAdvice)
	}
	s.RouterID = installed.RouterID
	return nil
}

// CheckMembers returns an error if the address belongs to one of the nodes, whose host:port is given by name.
func (s *Setup) CheckMembers(ctx context.Context, members map[string]string) error {
	for name, member := range members {
		host, _, _ := net.SplitHostPort(member) // the cluster has validated it
		addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			return fmt.Errorf("cannot check whether %s is the fixed address of node %s: %w", s.Address, name, err)
		}
		for _, address := range addresses {
			if address.Unmap() == s.Address {
				return usageErrorf("%s is the fixed address of node %s; choose an unused address as the floating address", s.Address, name)
			}
		}
	}
	return nil
}

// CheckUnused returns an error if a host that cannot be a node responds at the address. Without peers, that is any
// host. Otherwise it is one that does not accept mail.
func (s *Setup) CheckUnused(ctx context.Context) error {
	if s.force || s.installedConfig != "" {
		return nil
	}
	advice := "choose an unused address as the floating address, or add --force"
	switch s.probe(ctx) {
	case probeConnected:
		if s.hasPeers {
			return nil
		}
	case probeUnanswered:
		if !s.answersARP(ctx) {
			return ctx.Err()
		}
		if s.hasPeers {
			advice = "if that is a node of this cluster, open its port " + s.port + " to this machine; otherwise " + advice
		}
	}
	return usageErrorf("another host already responds at %s; %s. %s", s.Address, advice, takeoverAdvice)
}

// LoadNode adapts the setup to the node with the configuration at path, and checks the members that it knows.
func (s *Setup) LoadNode(ctx context.Context, path string) error {
	f, err := inspectConfig(path)
	if err != nil {
		return err
	}
	if err := s.useConfig(f); err != nil {
		return err
	}
	admission, err := setup.ReadAdmission(f)
	if err != nil {
		return err
	}
	members := f.Cluster.Members
	if admission != nil { // it includes the nodes that have joined later
		members = admission.Members
	}
	s.hasPeers = len(members) > 1
	return s.CheckMembers(ctx, members)
}

// useConfig takes the metrics address and the SMTP port from the node's configuration.
func (s *Setup) useConfig(f *config.File) error {
	if f.Cluster.Witness {
		return errors.New("a witness accepts no mail, so it cannot hold the floating address")
	}
	host, port, _ := net.SplitHostPort(f.Admin.Metrics) // an empty port is refused below
	if keepalived.IsWildcard(host) {
		host = "127.0.0.1"
	}
	// The node's user can edit this value, and root runs keepalived.
	_, err := strconv.ParseUint(port, 10, 16)
	if err != nil || (net.ParseIP(host) == nil && !value.IsHostName(host)) {
		return fmt.Errorf("keepalived checks the node at admin.metrics, which is %q; set it to an address such as 127.0.0.1:9125, and restart the node", f.Admin.Metrics)
	}
	s.Metrics = net.JoinHostPort(host, port)
	var listeners []string
	for _, l := range f.Listeners {
		listeners = append(listeners, l.Address)
	}
	s.port = keepalived.ListenerPort(listeners, s.Address)
	if s.port == "" {
		return fmt.Errorf(`no listener would accept mail at %s; bind one to all addresses, as in ":25", and run quorumta apply`, s.Address)
	}
	return nil
}

// Install configures and starts keepalived, and reports whether that has changed anything. It must follow LoadNode.
func (s *Setup) Install(ctx context.Context, streams cli.Streams) (changed bool, err error) {
	text := s.Render(s.packagedConfig)
	configDiffers := text != s.installedConfig
	if !configDiffers && (!cli.HasSystemd() || (isEnabled(ctx) && isActive(ctx))) {
		_, err := fmt.Fprintf(streams.Out, "%s keepalived is already set up for %s\n", cli.UnchangedPrefix, s.describe())
		return false, err
	}
	summary := "kept"
	if configDiffers {
		summary = "wrote"
		if err := writeInstalledConfig(text); err != nil {
			return false, err
		}
	}
	summary = fmt.Sprintf("%s %s for %s", summary, keepalived.InstalledPath, s.describe())
	if !cli.HasSystemd() {
		_, err := fmt.Fprintf(streams.Out, "%s; start or reload keepalived\n", summary)
		return true, err
	}
	heldElsewhere := !s.isLocal() && s.probe(ctx) == probeConnected
	if err := startKeepalived(ctx, configDiffers); err != nil {
		return true, fmt.Errorf("%s, but keepalived failed to start: %w; %s", summary, err, repairAdvice)
	}
	fmt.Fprintln(streams.Out, summary, "and started keepalived")
	return true, s.reportHolder(ctx, streams, heldElsewhere)
}

// inspectConfig reads a node's configuration without the files and secrets that it names.
func inspectConfig(path string) (*config.File, error) {
	text, err := textfile.Read(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("%w; to set up a new node, use quorumta init with --floating-address", err)
	}
	if err != nil {
		return nil, err
	}
	return config.DecodeLeniently(nil, text, path, "")
}

// usageErrorf formats an error in the command line.
func usageErrorf(format string, args ...any) error {
	return cli.UsageError{Text: fmt.Sprintf(format, args...)}
}
