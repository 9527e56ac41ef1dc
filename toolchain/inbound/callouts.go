package inbound

import (
	"net/netip"

	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/delivery/verify"
	"quorumta/policy/filter"
)

// Callouts holds the clients through which policy rules query other servers. A node's survive reloads, to keep their caches
// and connections.
type Callouts struct {
	Recipients, Senders *verify.Verifier
	Services            *filter.PolicyClient
}

// NewCallouts returns Callouts that use the delivery state in hops. A sender that no router handles is verified at the MX
// hosts of its domain, which are looked up with mx. MX records are untrusted, so internal addresses are ignored.
func NewCallouts(f *config.File, hops verify.Options, mx route.Options) (c *Callouts, err error) {
	isPublic := func(a netip.Addr) bool { a = a.Unmap(); return a.IsGlobalUnicast() && !a.IsPrivate() }
	mx.Hostname = f.Hostname
	mx.Routers = []route.Router{{
		Name: "exchangers", MX: true, HostOptions: route.HostOptions{Ignore: func(a netip.Addr) bool { return !isPublic(a) }},
	}}
	hops.MXRouter, err = route.New(mx)
	if err != nil {
		return nil, err
	}
	verifier := verify.New(hops)
	return &Callouts{Recipients: verifier, Senders: verifier, Services: filter.NewPolicyClient()}, nil
}
