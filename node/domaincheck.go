package node

import (
	"quorumta/node/domaincheck"
)

// wireDomainCheck sets up the check of our domains' DNS records.
func (n *node) wireDomainCheck() (err error) {
	n.domainCheck, err = domaincheck.New(domaincheck.Options{
		Node: n.cluster, Hostname: n.startConfig.Hostname, Listeners: n.listenersWithTLS, Log: n.log, Meter: n.telemetry.Meter("config"),
	})
	return err
}

// listenersWithTLS returns the running SMTP listeners and their TLS settings.
func (n *node) listenersWithTLS() (all []domaincheck.Listener) {
	certs := n.listenerCerts.WithACME(n.runningConfig.Load().ACME)
	for _, l := range n.listeners.Load().Configured {
		all = append(all, domaincheck.Listener{Settings: l, TLS: certs.ListenerConfig(&l)})
	}
	return all
}
