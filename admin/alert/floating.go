package alert

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/internal/keepalived"
)

// These delays outlast a move of the address, and leave enough of a minute for a fetch and the notification.
const (
	// unheldDelay applies if every node denies holding the address, and unansweredDelay if only probes fail.
	unheldDelay     = 20 * time.Second
	unansweredDelay = 30 * time.Second
	// contestedDelay applies to several holders, and keepalivedDelay to a node whose keepalived does not work.
	contestedDelay  = 15 * time.Second
	keepalivedDelay = 12 * time.Second

	probeTimeout = 2 * time.Second
)

// Floating is a node's access to the floating addresses. Its methods must be safe for concurrent use.
type Floating interface {
	// Status returns the node's report about its own address, and about those that were passed to SetKnownAddresses.
	Status() []api.NodeAddress
	SetKnownAddresses([]api.NodeAddress)
	// Probe reports whether host:port accepts a connection. It must return when ctx is done.
	Probe(ctx context.Context, address string) bool
}

// installedAddresses holds the address that each member has last reported as installed. It outlasts the member's
// absence, since no other node may have the file.
type installedAddresses map[string]api.NodeAddress

// updated returns a copy that reflects the current members and their reports.
func (before installedAddresses) updated(nodes []api.Node) installedAddresses {
	after := installedAddresses{}
	withdrawn := map[string]bool{}
	for _, n := range nodes {
		for _, a := range n.FloatingAddresses {
			if a.Installed {
				after[n.Name] = api.NodeAddress{Address: a.Address, RouterID: a.RouterID, Port: a.Port}
			}
		}
		if n.FloatingAddresses != nil && after[n.Name].Address != before[n.Name].Address {
			withdrawn[before[n.Name].Address] = true
		}
	}
	// If the administrator is undoing the setup, a node that is down must not keep the address alive.
	for _, n := range nodes {
		if a, known := before[n.Name]; known && n.FloatingAddresses == nil && !withdrawn[a.Address] {
			after[n.Name] = a
		}
	}
	return after
}

// list returns the addresses in the order of their nodes.
func (i installedAddresses) list() (all []api.NodeAddress) {
	for _, node := range slices.Sorted(maps.Keys(i)) {
		all = append(all, i[node])
	}
	return all
}

// target returns the host:port at which clients reach an address.
func (i installedAddresses) target(address string) string {
	port := ""
	for _, a := range i.list() {
		if a.Address == address {
			port = cmp.Or(port, a.Port)
		}
	}
	return net.JoinHostPort(address, cmp.Or(port, keepalived.SMTPPort))
}

// probeResult is the result of a connection attempt.
type probeResult struct {
	at       time.Time
	answered bool
}

// fetchAddresses adds the floating addresses to w.observations, and probes those whose holder is unknown.
func (w *Watcher) fetchAddresses(ctx context.Context) {
	if w.o.Floating == nil {
		return
	}
	e := &w.observations
	cluster := w.o.Cluster()
	self := api.Node{Name: w.o.Node, Alive: true, Witness: slices.Contains(cluster.Witnesses, w.o.Node),
		FloatingAddresses: w.o.Floating.Status()}
	nodes := []api.Node{self}
	for name, alive := range cluster.Peers {
		peer := api.Node{Name: name, Alive: alive, Witness: slices.Contains(cluster.Witnesses, name),
			FloatingAddresses: e.reports[name].FloatingAddresses}
		nodes = append(nodes, peer)
	}
	installed := w.installed.updated(nodes)
	w.mu.Lock()
	w.installed = installed
	w.mu.Unlock()
	w.o.Floating.SetKnownAddresses(installed.list())
	self.FloatingAddresses = w.o.Floating.Status()
	nodes[0] = self
	slices.SortFunc(nodes, func(a, b api.Node) int { return strings.Compare(a.Name, b.Name) })

	e.members = nodes
	e.addresses = slices.DeleteFunc(api.SummarizeAddresses(nodes), func(f api.FloatingAddress) bool {
		return self.FloatingAddress(f.Address).State == "" // no node has it installed any longer
	})
	probes := map[string]probeResult{}
	for _, f := range e.addresses {
		if !f.HolderUnknown || !shouldProbe(&self, nodes, f.Address) {
			continue
		}
		p := e.probes[f.Address]
		if time.Since(p.at) >= fetchInterval-time.Second {
			p.at = time.Now()
			probeCtx, cancel := context.WithTimeout(ctx, probeTimeout)
			p.answered = w.o.Floating.Probe(probeCtx, installed.target(f.Address))
			cancel()
		}
		probes[f.Address] = p
	}
	e.probes = probes
}

// shouldProbe reports whether self is among the nodes that are best placed to connect to an address. A firewall may
// keep the nodes of other subnets from doing so.
func shouldProbe(self *api.Node, nodes []api.Node, address string) bool {
	isNear := func(n api.Node) bool {
		state := n.FloatingAddress(address).State
		return state != "" && state != api.AddressExcluded
	}
	return !self.Witness && (isNear(*self) || !slices.ContainsFunc(nodes, isNear))
}

// addressProblems returns the problems of the floating addresses, and those that the named node has with them.
func (r *evaluation) addressProblems(node string) (found []api.Alert) {
	for _, f := range r.addresses {
		if a, ok := r.unheldProblem(f); ok {
			found = append(found, a)
		}
		if a, ok := r.contestedProblem(f); ok {
			found = append(found, a)
		}
		if a, ok := r.standbyProblem(node, r.addressAt(node, f.Address)); ok {
			found = append(found, a)
		}
	}
	return found
}

// addressAt returns a member's report about an address.
func (r *evaluation) addressAt(node, address string) api.NodeAddress {
	i := slices.IndexFunc(r.members, func(n api.Node) bool { return n.Name == node })
	return r.members[i].FloatingAddress(address)
}

// newDelayedAlert returns an alert whose condition holds in this round, and whether it is open or has lasted for the delay.
func (r *evaluation) newDelayedAlert(name, id, subject string, delay time.Duration) (api.Alert, bool) {
	held := r.conditionDuration(id)
	return newDerivedAlert(name, id, subject, "", r.now.Add(-held)), held >= delay || r.open.has(id)
}

// isUnheld reports whether there is evidence that no node holds an address.
func (r *evaluation) isUnheld(f api.FloatingAddress) bool {
	p, probed := r.probes[f.Address]
	mayBeHeld := f.HolderUnknown && (!probed || p.answered)
	return len(f.Holders) == 0 && !mayBeHeld
}

// acceptsMailAt reports whether any node that knows an address accepts mail.
func (r *evaluation) acceptsMailAt(f api.FloatingAddress) bool {
	return slices.ContainsFunc(r.members, func(n api.Node) bool { return n.FloatingAddress(f.Address).AcceptsMail })
}

// unheldProblem returns the alert that no node holds an address. A loss of quorum neither raises nor ends it.
func (r *evaluation) unheldProblem(f api.FloatingAddress) (api.Alert, bool) {
	id := api.AddressUnheldID(f.Address)
	if !r.isUnheld(f) || (!r.acceptsMailAt(f) && !r.open.has(id)) {
		return api.Alert{}, false
	}
	delay := unheldDelay
	if f.HolderUnknown {
		delay = unansweredDelay
	}
	a, due := r.newDelayedAlert(addressUnheld, id, f.Address, delay)
	a.Impact = "No node holds the floating address " + f.Address + ", so clients cannot connect"
	a.Summary = a.Impact
	a.Action = r.explainUnheld(f)
	return a, due
}

// explainUnheld says why each node does not hold an address, and what to do.
func (r *evaluation) explainUnheld(f api.FloatingAddress) string {
	var causes []string
	nodesWith := map[string][]string{}
	for _, n := range r.members {
		a := n.FloatingAddress(f.Address)
		cause := a.Obstacle + ". " + a.Repair
		switch {
		case n.Witness, a.State == api.AddressExcluded && !a.Holds:
			continue
		case !n.Alive:
			cause = "the node is down. Start it."
		case a.State == "":
			cause = "the node does not report its keepalived. See systemctl status keepalived there."
		case a.State == api.AddressReady:
			cause = fmt.Sprintf("keepalived is running, so another VRRP group may use router ID %d. See journalctl -u keepalived. "+
				"To change the ID, run quorumta cluster floating-address %s --router-id ID on every node.", a.RouterID, f.Address)
		}
		if nodesWith[cause] == nil {
			causes = append(causes, cause)
		}
		nodesWith[cause] = append(nodesWith[cause], n.Name)
	}
	var text []string
	for _, cause := range causes {
		nodes := nodesWith[cause]
		if len(nodes) > 1 {
			cause = strings.ReplaceAll(cause, "on that node", "on each")
		}
		text = append(text, "On "+api.JoinNames(nodes)+", "+strings.TrimSpace(cause))
	}
	return cmp.Or(strings.Join(text, " "), ruleNamed(addressUnheld).Action)
}

// contestedProblem returns the alert that several nodes hold an address, and whether it is due. Its advice names the
// first cause found among the holders.
func (r *evaluation) contestedProblem(f api.FloatingAddress) (api.Alert, bool) {
	if len(f.Holders) < 2 {
		return api.Alert{}, false
	}
	a, due := r.newDelayedAlert(addressContested, addressContested+"/"+f.Address, f.Address, contestedDelay)
	a.Summary += ": " + api.JoinNames(f.Holders)
	a.Impact = "Connections can break: several nodes hold the floating address " + f.Address
	for _, node := range f.Holders {
		switch report := r.addressAt(node, f.Address); {
		case report.State == api.AddressFaulty:
			a.Action = fmt.Sprintf("On %s, %s. %s", node, report.Obstacle, report.Repair)
			return a, due
		case report.State == api.AddressNoFile:
			a.Action = fmt.Sprintf("On %s, %s. Run systemctl stop keepalived there, or remove the address with ip address del.", node, report.Obstacle)
			return a, due
		case report.Installed && report.RouterID != f.RouterID:
			a.Action = fmt.Sprintf("The nodes have different router IDs. Run quorumta cluster floating-address %s --router-id %d on every node.", f.Address, r.commonRouterID(f))
			return a, due
		}
	}
	return a, due
}

// commonRouterID returns the router ID that most nodes have installed.
func (r *evaluation) commonRouterID(f api.FloatingAddress) (id int) {
	count := map[int]int{}
	for _, n := range r.members {
		if a := n.FloatingAddress(f.Address); a.Installed {
			count[a.RouterID]++
			if count[a.RouterID] > count[id] {
				id = a.RouterID
			}
		}
	}
	return id
}

// standbyProblem returns the warning or notice that a node cannot take an address.
func (r *evaluation) standbyProblem(node string, x api.NodeAddress) (a api.Alert, due bool) {
	switch x.State {
	case api.AddressFaulty:
		a, due = r.newDelayedAlert(keepalivedFails, keepalivedFails+"/"+node, x.Address, keepalivedDelay)
	case api.AddressNoFile:
		a, due = r.newDelayedAlert(addressNotSetUp, addressNotSetUp+"/"+node+"/"+x.Address, x.Address, 0)
	default:
		return a, false
	}
	a.Node = node
	a.Summary = fmt.Sprintf("Node %s cannot take the floating address %s: %s", node, x.Address, x.Obstacle)
	a.Action = x.Repair
	return a, due
}

// isKeepalivedRepaired reports whether the alert a about this node's keepalived is over. While the node starts or
// stops, that is unknown.
func (r *evaluation) isKeepalivedRepaired(a api.Alert) bool {
	return r.members != nil && r.addressAt(a.Node, a.Subject).State != api.AddressUnchecked
}
