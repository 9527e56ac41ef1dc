package recipient

import (
	"net/netip"

	"quorumta/delivery/route"
	"quorumta/policy"
	"quorumta/queue/state"
)

// RoutingRequest returns the routing request for recipient n of m. fields is the result of HeaderLoader.
func RoutingRequest(m *state.Message, n uint32, fields func() (map[string]string, error)) route.Request {
	r := &m.Recipients[n]
	q := route.Request{Input: PolicyVariables(m, n), OverrideHosts: m.HostsOf(n), Item: r.Item, Sandbox: storedSandbox(m), Copy: r.Copy || m.Accepted.Journal}
	q.Input.Header = fields
	for _, a := range q.Input.Ancestors {
		q.Ancestors = append(q.Ancestors, route.Ancestor(a))
	}
	return q
}

// ancestors returns the recipients that recipient n of m was expanded from, nearest first.
func ancestors(m *state.Message, n uint32) (list []policy.Ancestor) {
	for _, a := range m.Ancestors(n) {
		ancestor := policy.Ancestor{Address: m.Recipients[a].Address}
		if e := m.Recipients[a].Expansion; e != nil {
			ancestor.Router = e.Router
		}
		list = append(list, ancestor)
	}
	return list
}

// PolicyVariables returns the policy variables for recipient n of m.
func PolicyVariables(m *state.Message, n uint32) *policy.Input {
	a := &m.Accepted
	handling := m.Handling(n)
	ip, err := netip.ParseAddr(a.Client.IP)
	if err != nil {
		ip = netip.Addr{} // locally generated DSNs have no client
	}
	return &policy.Input{
		ClientIP:    ip,
		ClientName:  a.Client.Name,
		Helo:        a.Client.Helo,
		Login:       a.Client.Login,
		TLS:         a.Client.TLS != "",
		Listener:    a.Client.Listener,
		Sender:      a.Envelope.From,
		Rcpt:        m.Recipients[n].Address,
		Data:        handling.Data,
		Size:        a.Size,
		Recipients:  len(a.Envelope.Recipients),
		IsDSN:       a.Cause != "",
		Application: a.Owner(),
		Vars:        handling.Vars, Ancestors: ancestors(m, n),
	}
}
