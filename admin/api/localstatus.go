package api

import "time"

// LocalStatus is the local status that each member reports about itself.
type LocalStatus struct {
	// Certificates lists the node's cluster certificate, named "cluster", and its listeners' certificates, by
	// file or name.
	Certificates []Certificate `json:"certificates,omitempty"`
	// Presented describes the certificate of each listener with TLS.
	Presented []PresentedCertificate `json:"presented,omitempty"`
	// Tokens lists the OAuth tokens with which it authenticates to next hops.
	Tokens []OAuthToken `json:"tokens,omitempty"`
	// Configuration is nil if the member does not report it.
	Configuration *Configuration `json:"configuration,omitempty"`
	// NotReady is nil if the member is ready for mail, or runs a version that does not report this.
	NotReady *NotReady `json:"not_ready,omitempty"`
	// FallbackMessages counts the messages in the member's fallback queue.
	FallbackMessages int `json:"fallback_messages,omitempty"`
	// FallbackReady means that the member is not ready, but accepts mail into its fallback queue.
	FallbackReady bool `json:"fallback_ready,omitempty"`
	// FallbackError is why the fallback queue would not accept mail, although a listener sets fallback_queue.
	FallbackError string `json:"fallback_error,omitempty"`
	// Survival is nil unless the member is in survival mode.
	Survival *Survival `json:"survival,omitempty"`
	// Silent means that the member was restored from a backup, and sends nothing in the cluster's name until it is used.
	Silent bool `json:"silent,omitempty"`
	// AwaitsSecondZone means that the member was recovered, and acknowledges mail in one zone until another has a copy.
	AwaitsSecondZone bool `json:"awaits_second_zone,omitempty"`
	// FloatingAddresses is nil if the member does not report them, and empty if it knows of none.
	FloatingAddresses []NodeAddress `json:"floating_addresses,omitzero"`
}

// NotReady describes why a member's /readyz fails.
type NotReady struct {
	// Reason is starting, stood_down, no_quorum, no_shard, missing_key, disk_full, slow_disk, draining, dependency or overloaded.
	Reason string `json:"reason"`
	Detail string `json:"detail"`
}

// RejectsMail reports whether the member defers all new mail. A member that is draining or has a slow disk
// still accepts the mail that reaches it.
func (n *NotReady) RejectsMail() bool {
	return n != nil && n.Reason != "draining" && n.Reason != "slow_disk"
}

// Certificate is the expiry status of a certificate.
type Certificate struct {
	Name    string `json:"name"`
	Expires Time   `json:"expires,omitzero"`
	// Issued is the start of the validity of a listener's certificate.
	Issued Time `json:"issued,omitzero"`
	// Error is why renewal is failing.
	Error string `json:"error,omitempty"`
}

// OAuthToken is the expiry status of an OAuth token. It is named after its transport.
type OAuthToken struct {
	Name string `json:"name"`
	// Expires is zero if no token has been obtained yet.
	Expires Time `json:"expires,omitzero"`
	// Error is why renewal is failing.
	Error string `json:"error,omitempty"`
}

// Summary returns a one-line description of the token's status.
func (t OAuthToken) Summary(now time.Time) string {
	text := "the OAuth token for " + t.Name
	switch end := t.Expires.UTC().Format(time.RFC3339); {
	case t.Expires.IsZero() && t.Error == "":
		return text + " is being requested"
	case t.Expires.IsZero():
		return text + " IS MISSING: " + t.Error
	case t.Expires.After(now):
		text += " is good until " + end
	default:
		text += " EXPIRED at " + end
	}
	if t.Error != "" {
		text += ", and renewal is failing: " + t.Error
	}
	return text
}

// ClusterCertificate is the name of a member's certificate from the cluster's CA.
const ClusterCertificate = "cluster"

// TransportCertificateInfix separates the file from the transport in the name of a certificate that is presented to a
// next hop.
const TransportCertificateInfix = " of transport "

// RenewRequest renews the certificate of a member, or of all members if Node is empty.
type RenewRequest struct {
	Node string `json:"node,omitempty"`
	By   string `json:"by,omitempty"`
}

// RenewResponse lists the new certificates, each named after its member.
type RenewResponse struct {
	Members []Certificate `json:"members"`
}
