package route

import (
	"errors"
	"net/netip"

	"quorumta/delivery/egress"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
	"quorumta/security/tlspolicy"
)

// Kind is the type of a Decision.
type Kind uint8

// Kind values.
const (
	// Deliver sends the message to the Target.
	Deliver Kind = 1
	// Fail fails the recipient permanently with Reply.
	Fail Kind = 2
	// Defer routes the recipient again later. Reply gives the reason.
	Defer Kind = 3
	// Expand replaces the recipient with others.
	Expand Kind = 4
	// decline and pass leave the decision to another router.
	decline Kind = 100
	pass    Kind = 101
)

// Decision is the result of routing one recipient.
type Decision struct {
	Kind Kind
	// Router is the router that decided, or "" if none matched.
	Router string
	// Target is set for Deliver.
	Target Target
	// Upstreams is set if the router has upstreams. Target is then the first of them.
	Upstreams *Upstreams
	// NextHops lists the hosts or the transport that the router names, whatever their DNS lookups have returned.
	NextHops string
	// Reply is set for Fail and Defer. It is generated locally.
	Reply mail.Reply
	// Children lists the new recipients for Expand. If it is empty, the mail is discarded.
	Children []Child
	// Handling holds the router's settings for the transport and DSNs. It applies to the delivered recipient
	// or to its expansion.
	Handling mail.Handling
	// BogusDomain is the domain whose DNS responses failed DNSSEC validation, so that its owner can be notified.
	BogusDomain string
	// Steps lists each router's verdict if Request.Explain was set.
	Steps []Step

	// explicit is set if the Fail or Defer follows from the configuration alone.
	explicit bool
}

// DependsOnNode reports whether another node's resolver, lookups or files might avoid a Fail or Defer. Invalid DNSSEC
// does not count, because a resolver that overlooks it must not be preferred.
func (d *Decision) DependsOnNode() bool {
	return (d.Kind == Fail || d.Kind == Defer) && !d.explicit && d.BogusDomain == ""
}

// IsUnresolved reports whether the recipient is deferred because a condition or a lookup has failed.
func (d *Decision) IsUnresolved() bool { return d.Kind == Defer && !d.explicit }

// Child is a recipient that results from an expansion.
type Child struct {
	Address mail.Address
	// Item is "|command" or "/file" if the child is not an address.
	Item string
	// Self marks the original recipient, for which routing continues.
	Self bool
}

// Step is one router's verdict on a recipient.
type Step struct {
	Router string `json:"router"`
	// Verdict is skipped, declined, passed, deferred, failed, expanded or
	// accepted.
	Verdict string `json:"verdict"`
	Reason  string `json:"why,omitempty"`
}

// Request is a recipient to be routed.
type Request struct {
	// Input are the variables for conditions and expressions.
	Input *policy.Input
	// OverrideHosts is an operator's routing override. It replaces the hosts of all routers, but changes no
	// recipient: sandboxes, discards, aliases and copies still apply.
	OverrideHosts []string
	// Ancestors is the chain of aliases that led to the recipient, nearest first.
	Ancestors []Ancestor
	// Item is the recipient's "|command" or "/file", or "" for an address.
	Item string
	// Sandbox is the sandbox with which the message was accepted, or nil.
	Sandbox *event.Sandbox
	// Copy is set for a blind copy or a journal report.
	Copy bool
	// Explain requests Decision.Steps.
	Explain bool
}

// Ancestor is an expanded recipient and the router that expanded it.
type Ancestor struct {
	Address mail.Address
	Router  string
}

// Target describes a destination: its hosts in order of preference and how to connect to them.
type Target struct {
	// Key identifies the destination. Targets with equal keys share connections and limits. It is built from
	// names, ports, preferences, TLS mode and transport, not from resolved addresses.
	Key string
	// Hosts is in the order to try. It is empty only for a transport without hosts. A name has one entry per
	// address, IPv6 first.
	Hosts []Host
	TLS   TLSMode
	// TLSRequirements holds the TLS requirements beyond the mode in TLS. Policy is the resulting policy; if nil, only
	// TLS applies.
	TLSRequirements tlspolicy.Requirements
	Policy          *tlspolicy.Policy
	// Transport is the name of a configured transport, or "smtp".
	Transport string
	// Egress holds the egress settings, whose key is part of Key. If nil, the system defaults apply.
	Egress *egress.Config
	// Data is the router's data for the transport. Egress expressions see it as rcpt.data.
	Data string
	// UnresolvedMX is set if routing was only assumed, and MX records would supply hosts that Hosts lacks.
	UnresolvedMX bool
	// Configured is set if the operator configured the hosts.
	Configured bool
	// PropagateTrace is set if the hosts are trusted with our trace context.
	PropagateTrace bool
	// Weight is the weight of the upstream.
	Weight int
	// Unlisted is set if an operator has rerouted mail to a host that no router lists with this transport. It
	// receives only the credentials that name it.
	Unlisted bool

	// replaced holds the MX destinations of rerouted mail, whose DANE and MTA-STS policies may raise TLS.
	replaced []Target
}

// Host is one address of a host.
type Host struct {
	// Name is used for TLS verification and in logs. For an address literal it is the address.
	Name string
	Addr netip.Addr
	Port uint16
	// Group is the preference, lowest first. Hosts in one group are equally preferred.
	Group int
	// FromHostsFile is set if the address comes from /etc/hosts, so DNSSEC does not cover it.
	FromHostsFile bool
	// Alias is the configured name that led to Name, if it differs: "name/mx" for a mail exchanger of name, or
	// a short name that the resolver completed. Template is the router's entry that yielded the host, if that
	// contains expressions. Credentials can name their hosts by either.
	Alias, Template string
	// Verify raises the TLS mode to TLSVerify, for a named host in a target that also has MX hosts.
	Verify bool
}

// Policy adapts a target's TLS policy to this host. An address from /etc/hosts counts as unsigned.
func (h Host) Policy(targetPolicy *tlspolicy.Policy) *tlspolicy.Policy {
	if h.Verify {
		targetPolicy = targetPolicy.WithVerification()
	}
	if h.FromHostsFile {
		return targetPolicy.WithUnsignedAddress()
	}
	return targetPolicy
}

// HostAddrPort returns the host's IP address and port.
func HostAddrPort(h Host) netip.AddrPort { return netip.AddrPortFrom(h.Addr, h.Port) }

// TLSMode is a target's TLS requirement.
type TLSMode string

// TLSMode values.
const (
	TLSOff TLSMode = "off"
	// TLSTry uses TLS if offered and plaintext otherwise (RFC 7435). Certificates are not verified.
	TLSTry TLSMode = "try"
	// TLSRequire requires TLS but does not verify certificates.
	TLSRequire TLSMode = "require"
	// TLSVerify requires TLS and a valid certificate for Host.Name.
	TLSVerify TLSMode = "verify"
)

// deferDecision returns a Defer decision with a 451 reply.
func deferDecision(router, enhanced, text string) Decision {
	return Decision{Kind: Defer, Router: router, Reply: mail.Reply{Code: 451, Enhanced: enhanced, Text: text}}
}

// markBogus sets BogusDomain to domain if err is a DNSSEC validation failure.
func (d Decision) markBogus(domain string, err error) Decision {
	if errors.Is(err, dns.ErrBogus) {
		d.BogusDomain = dns.Canonical(domain)
	}
	return d
}

// failDecision returns a Fail decision with the given reply.
func failDecision(router string, code int, enhanced, text string) Decision {
	return Decision{Kind: Fail, Router: router, Reply: mail.Reply{Code: code, Enhanced: enhanced, Text: text}}
}
