package node

import (
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/netutil"
	"quorumta/smtp"
	"quorumta/toolchain/inbound"
)

// listenerSet holds the SMTP listeners that a node runs.
type listenerSet struct {
	inbound.ListenerSet
	// needsRestart is set if the configuration has other listeners, which need a restart.
	needsRestart bool
}

// newListenerSet returns the listeners that a node with the configuration f runs.
func newListenerSet(f *config.File) *listenerSet {
	return &listenerSet{ListenerSet: inbound.NewListenerSet(f)}
}

// listenersAfterReload returns the listeners of f. If they depend on a setting that needs a restart, such as a
// new certificate file, it returns the current ones instead.
func (n *node) listenersAfterReload(f *config.File) (*listenerSet, error) {
	certificates := n.listenerCerts.WithACME(f.ACME)
	lacksCertificate := func(l value.Listener) bool {
		return smtp.TLSMode(l.TLSMode()) != smtp.TLSOff && certificates.ServerConfig(l.Certificate) == nil
	}
	if f.Cluster.Witness == n.startConfig.Cluster.Witness && !slices.ContainsFunc(f.Listeners, lacksCertificate) {
		return newListenerSet(f), nil
	}
	current := *n.listeners.Load()
	for i, l := range current.Configured {
		if l.Proxy != "" && f.Nets[l.Proxy] == nil {
			return nil, fmt.Errorf("listener %d (%s) still uses the network %s for the PROXY protocol, but the new configuration removes that network; restart the node to apply this change", i+1, l.Name, l.Proxy)
		}
	}
	current.needsRestart = true
	return &current, nil
}

// smtpListeners converts the listeners of set, and adds the one behind the HTTP API. f supplies the ACME
// certificates.
func (n *node) smtpListeners(f *config.File, set *listenerSet) []smtp.Listener {
	certs := n.listenerCerts.WithACME(f.ACME)
	all := set.ForSMTP(n.startConfig) // changing the host name needs a restart
	for i, l := range set.All() {
		all[i].TLSConfig = certs.ListenerConfig(&l)
		all[i].ClientCAs = certs.ClientCAs
	}
	return all
}

// listenerOpener returns the function that opens the listeners of set. If the implicit local socket cannot be
// opened, it falls back to an in-process listener fed by the drop directory.
func (n *node) listenerOpener(set *listenerSet) func(address string) (net.Listener, error) {
	if n.machine.network != nil {
		return n.machine.network.Listen
	}
	open := newSocketOpener(&config.File{Listeners: set.All()})
	return func(address string) (net.Listener, error) {
		l, err := open(address)
		if err == nil || len(set.Implicit) == 0 || address != set.Implicit[0].Address {
			return l, err
		}
		n.log.Warn("cannot open the local submission socket; mail from local programs will go through the drop directory, with a delay of a few seconds",
			"socket", address, "folder", value.DropDir, "error", err)
		return open(inbound.InProcessAddress)
	}
}

// prepareListeners opens the sockets of set that are not open yet.
func (n *node) prepareListeners(f *config.File, set *listenerSet) (*smtp.ListenerChange, error) {
	open := n.listenerOpener(set)
	return n.smtp.PrepareListeners(n.smtpListeners(f, set), func(address string, closing []net.Listener) (net.Listener, error) {
		l, err := open(address)
		if err == nil || strings.HasPrefix(address, "/") {
			return l, err
		}
		switch {
		case errors.Is(err, syscall.EADDRINUSE) &&
			slices.ContainsFunc(closing, func(own net.Listener) bool { return netutil.HasSamePort(own.Addr().String(), address) }):
			return listenOverlapping(address, closing)
		case errors.Is(err, syscall.EACCES):
			err = fmt.Errorf("%w; a node keeps the permission to open ports below 1024 only if it starts with one, so restart it", err)
		}
		return l, err
	})
}

// activateListeners records that the SMTP server runs the listeners of set, and updates the permissions of their
// Unix sockets and the drop directories.
func (n *node) activateListeners(set *listenerSet) {
	before := n.listeners.Swap(set).All()
	for _, l := range set.All() {
		modeChanged := func(old value.Listener) bool { return old.Address == l.Address && old.SocketMode() != l.SocketMode() }
		if strings.HasPrefix(l.Address, "/") && slices.ContainsFunc(before, modeChanged) {
			if err := os.Chmod(l.Address, l.SocketMode()); err != nil {
				n.log.Error("cannot change the permissions of a listener's socket; restart the node", "listener", l.Name, "error", err)
			}
		}
	}
	select {
	case n.listenersChanged <- struct{}{}:
	default: // already signaled
	}
}
