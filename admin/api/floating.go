package api

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// AddressState says whether a node could take a floating address.
type AddressState string

// The states.
const (
	AddressReady     AddressState = "ready"     // keepalived checks the node, which accepts mail
	AddressNotReady  AddressState = "not_ready" // keepalived checks the node, which accepts no mail
	AddressUnchecked AddressState = "unchecked" // keepalived is silent, but has just been set up, or the node is starting or stopping
	AddressFaulty    AddressState = "faulty"    // keepalived is set up, but does not work
	AddressNoFile    AddressState = "no_file"   // the node is in the subnet, but keepalived is not set up for the address
	AddressCustom    AddressState = "custom"    // the administrator maintains the node's keepalived.conf
	AddressExcluded  AddressState = "excluded"  // the node is in another subnet, or has no listener for the address
)

// NodeAddress is what a node reports about a floating address.
type NodeAddress struct {
	Address string       `json:"address"`
	State   AddressState `json:"state,omitempty"`
	// Installed means that the address comes from this node's keepalived.conf. Otherwise it has learned the address and
	// RouterID from another node.
	Installed bool `json:"installed,omitempty"`
	RouterID  int  `json:"router_id"`
	// Port is the port of its listener for the address, if it has one.
	Port string `json:"port,omitempty"`
	// Holds means that an interface of its machine has the address.
	Holds bool `json:"holds,omitempty"`
	// AcceptsMail means that it accepts mail from clients, if only into its fallback queue.
	AcceptsMail bool `json:"accepts_mail,omitempty"`
	// CheckedMS is the time since keepalived last checked it, in the states ready and not_ready.
	CheckedMS int64 `json:"checked_ms_ago,omitempty"`
	// Obstacle is a clause that says why it cannot take the address, and Repair the advice, if there is any.
	Obstacle string `json:"obstacle,omitempty"`
	Repair   string `json:"repair,omitempty"`
}

// FloatingAddress is the state of a floating address in the whole cluster.
type FloatingAddress struct {
	Address  string `json:"address"`
	RouterID int    `json:"router_id"`
	// Holders names the nodes that have the address, and Standby the other nodes that could take it.
	Holders []string `json:"holders"`
	Standby []string `json:"standby"`
	// Unknown names the nodes that may have the address or take it, such as unreachable ones.
	Unknown []string `json:"unknown,omitempty"`
	// HolderUnknown means that there are no Holders, but one of the Unknown nodes may have the address.
	HolderUnknown bool `json:"holder_unknown,omitempty"`
}

// AddressUnheldID returns the ID of the alert that no node holds the address.
func AddressUnheldID(address string) string { return "QuorumtaFloatingAddressUnheld/" + address }

// FloatingAddress returns the node's report about an address. Its State is empty if there is none.
func (n *Node) FloatingAddress(address string) NodeAddress {
	for _, a := range n.FloatingAddresses {
		if a.Address == address {
			return a
		}
	}
	return NodeAddress{}
}

// SummarizeAddresses returns the cluster-wide state of each floating address that any node reports, sorted by address:
// its VRRP router ID, the nodes that hold it, those that could take it, and those whose state is unknown. There can be
// several addresses, because nodes in different subnets can have different ones.
func SummarizeAddresses(nodes []Node) (summaries []FloatingAddress) {
	routerIDs := map[string]int{}
	for _, n := range nodes {
		for _, report := range n.FloatingAddresses {
			// Nodes can disagree on the router ID. A holder's own keepalived.conf takes precedence; otherwise the first
			// nonzero ID is used.
			if report.Installed && report.Holds {
				routerIDs[report.Address] = report.RouterID
			}
			routerIDs[report.Address] = cmp.Or(routerIDs[report.Address], report.RouterID)
		}
	}
	for address, routerID := range routerIDs {
		summary := FloatingAddress{Address: address, RouterID: routerID, Holders: []string{}, Standby: []string{}}
		for _, n := range nodes {
			summary.add(&n)
		}
		// add sets HolderUnknown for each node that might hold the address. A known holder overrides that.
		summary.HolderUnknown = summary.HolderUnknown && len(summary.Holders) == 0
		summaries = append(summaries, summary)
	}
	slices.SortFunc(summaries, func(a, b FloatingAddress) int { return strings.Compare(a.Address, b.Address) })
	return summaries
}

// add appends a node to Holders, Standby or Unknown, or to none if it cannot take the address. It sets HolderUnknown if
// the node might be the holder.
func (f *FloatingAddress) add(n *Node) {
	switch a := n.FloatingAddress(f.Address); {
	case n.Witness:
	case a.State == "", a.Holds && a.State == AddressExcluded: // another program on that machine may accept the mail
		f.Unknown = append(f.Unknown, n.Name)
		f.HolderUnknown = true
	case a.Holds:
		f.Holders = append(f.Holders, n.Name)
	case a.State == AddressReady:
		f.Standby = append(f.Standby, n.Name)
	case a.State == AddressCustom:
		f.Unknown = append(f.Unknown, n.Name)
	}
}

// FillFloatingAddresses derives FloatingAddresses from the nodes and the alerts.
func (s *Status) FillFloatingAddresses() {
	s.FloatingAddresses = SummarizeAddresses(s.Nodes)
	for i, f := range s.FloatingAddresses {
		if slices.ContainsFunc(s.Alerts, func(a Alert) bool { return a.ID == AddressUnheldID(f.Address) }) {
			s.FloatingAddresses[i].HolderUnknown = false // the address does not respond
		}
	}
}

// Describe returns the holder and the nodes that could take the address, on one line.
func (f FloatingAddress) Describe() string {
	holder := cmp.Or(JoinNames(f.Holders), "none")
	if f.HolderUnknown {
		holder = "unknown"
	}
	text := "holder: " + holder + "; could take it: " + cmp.Or(JoinNames(f.Standby), "none")
	if len(f.Unknown) > 0 {
		text += "; not known for " + JoinNames(f.Unknown)
	}
	return text
}

// AddressLoss returns why a floating address would have no node if node stopped, although another node of its subnet
// is running, or "". A successor counts only if keepalived has checked it within maxAgeSeconds.
func (s *Status) AddressLoss(node string, maxAge time.Duration) string {
	for _, f := range s.FloatingAddresses {
		if !slices.Contains(f.Holders, node) {
			continue
		}
		if obstacles := s.takeoverObstacles(f.Address, node, maxAge); len(obstacles) > 0 {
			return "no other node could take the floating address " + f.Address + " (" + strings.Join(obstacles, "; ") + ")"
		}
	}
	return ""
}

// takeoverObstacles says for each running node of the subnet why it could not succeed the holder. It returns nil if one
// can, or may be able to. A ready node counts only if keepalived has checked it within maxAge.
func (s *Status) takeoverObstacles(address, holder string, maxAge time.Duration) (obstacles []string) {
	for _, n := range s.Nodes {
		a := n.FloatingAddress(address)
		cannotReport := n.Configuration != nil && n.FloatingAddresses == nil // it has failed to list its addresses
		switch {
		case n.Name == holder, !n.Alive, n.Witness, a.State == AddressExcluded:
		case cannotReport, a.State == AddressCustom, a.State == AddressReady && a.CheckedMS <= maxAge.Milliseconds():
			return nil
		case a.State == "":
			obstacles = append(obstacles, n.Name+": it has not reported yet")
		case a.State == AddressReady:
			obstacles = append(obstacles, n.Name+": keepalived has not checked the node lately")
		default:
			obstacles = append(obstacles, n.Name+": "+a.Obstacle)
		}
	}
	return obstacles
}
