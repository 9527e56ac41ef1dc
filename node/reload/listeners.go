package reload

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/netutil"
)

// listenerHazards returns the dangerous differences between the listeners of two configurations.
func listenerHazards(running, next *config.File) (found []string) {
	for _, old := range running.Listeners {
		for _, l := range next.Listeners {
			if old.Proxy != "" && l.Proxy == "" && replacesListener(l, old, running.Listeners, next.Listeners) {
				found = append(found, fmt.Sprintf("listener %s loses its proxy setting, so all clients behind the load balancer would have its address, which can open the relay", l.Name))
			}
		}
	}
	if len(running.Listeners) > 0 && len(next.Listeners) == 0 && next.SharesSection("listeners") {
		found = append(found, "the node would have no listeners")
	}
	return found
}

// replacesListener reports whether l would get the clients of old, one of the running listeners.
func replacesListener(l, old value.Listener, running, next []value.Listener) bool {
	isGone := !slices.ContainsFunc(next, func(x value.Listener) bool { return x.Address == old.Address })
	isNew := !slices.ContainsFunc(running, func(x value.Listener) bool { return x.Address == l.Address })
	return l.Address == old.Address || (isNew && isGone && (l.Name == old.Name || netutil.HasSamePort(l.Address, old.Address)))
}

// CheckNewAddresses returns an error for each new address in the shared sections of next that this process cannot listen on.
// running has the addresses that it already listens on.
func CheckNewAddresses(next, running *config.File) (errs []error) {
	own := slices.Concat(sectionAddresses(running, "listeners"), sectionAddresses(running, "web"), sectionAddresses(running, "api"))
	for _, section := range next.SharedSections {
		for _, address := range sectionAddresses(next, section) {
			err := probeAddress(address, own)
			advice := `omit the host from a shared address, choose a free port, or restrict a listener with "nodes"`
			switch {
			case err == nil:
				continue
			case errors.Is(err, syscall.EACCES) && section != "listeners": // the port is opened at the next start
				continue
			case errors.Is(err, syscall.EACCES):
				advice = "a node can open ports below 1024 only if it starts with one, so add the listener to its file and restart it first"
			}
			errs = append(errs, fmt.Errorf("%s: cannot listen on %s: %w; %s", section, address, err, advice))
		}
	}
	return errs
}

// checkListenAddresses returns an error if a node that starts with f could not listen on one of its addresses. It skips the
// known ones, which a running node may occupy. starting is as for checkUnixSockets.
func checkListenAddresses(f *config.File, known []string, starting bool) error {
	for _, address := range listenAddresses(f) {
		if err := probeAddress(address, known); err != nil && !errors.Is(err, syscall.EACCES) { // a starting node may have more privileges
			return fmt.Errorf("%s: cannot listen on %s: %w", f.Path(), address, err)
		}
	}
	return checkUnixSockets(f, known, starting)
}

// probeAddress returns an error if a TCP address that is not among this process's own cannot be opened.
func probeAddress(address string, own []string) error {
	host, _, err := net.SplitHostPort(address)
	if err != nil || strings.HasPrefix(address, config.SystemdPrefix) || strings.HasPrefix(address, "/") || slices.Contains(own, address) {
		return nil
	}
	if slices.ContainsFunc(own, func(used string) bool { return netutil.HasSamePort(used, address) }) {
		// This process occupies the port, so test only the host.
		address = net.JoinHostPort(host, "0")
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		return errors.Unwrap(err)
	}
	return l.Close()
}

// listenAddresses returns the listen addresses of f. Some may be "".
func listenAddresses(f *config.File) []string {
	return append(sectionAddresses(f, "listeners"), f.Web.Listen, f.API.Listen, f.Admin.Listen,
		f.Admin.Metrics, f.Cluster.Listen, f.Admin.Socket, f.Admin.QueueSocket)
}

// sectionAddresses returns the listen addresses in a top-level section.
func sectionAddresses(f *config.File, section string) (all []string) {
	switch section {
	case "listeners":
		for _, l := range f.Listeners {
			all = append(all, l.Address)
		}
	case "web":
		all = append(all, f.Web.Listen)
	case "api":
		all = append(all, f.API.Listen)
	}
	return all
}
