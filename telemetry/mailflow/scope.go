package mailflow

// Kind is a way of selecting mail. Nodes exchange its values, so they never change.
type Kind string

// The kinds of scopes.
const (
	All         Kind = "all"
	Outside     Kind = "outside"
	Router      Kind = "router"
	Application Kind = "application"
	Client      Kind = "client"
	Sender      Kind = "sender"
	Domain      Kind = "domain"
	Provider    Kind = "provider"
	Node        Kind = "node"
)

// kinds orders the kinds by preference, for incidents that several scopes describe equally well.
var kinds = []Kind{All, Outside, Router, Application, Client, Sender, Provider, Domain, Node}

// isOrigin reports whether the kind selects mail by who has sent it.
func (k Kind) isOrigin() bool { return k == Application || k == Client || k == Sender }

// Scope is a part of the mail, either at submission (Inbound) or at delivery.
type Scope struct {
	Inbound bool   `json:"inbound,omitempty"`
	Kind    Kind   `json:"kind"`
	Name    string `json:"name,omitempty"`
}

// String returns a text that identifies the scope.
func (s Scope) String() string {
	text := "delivery/" + string(s.Kind)
	if s.Inbound {
		text = "submission/" + string(s.Kind)
	}
	if s.Name != "" {
		text += "/" + s.Name
	}
	return text
}

// Mail holds the attributes by which scopes select a recipient. Any of them may be empty.
type Mail struct {
	Inbound bool `json:"inbound,omitempty"`
	// Untrusted is set unless the mail comes from one of our clients.
	Untrusted   bool   `json:"untrusted,omitempty"`
	Application string `json:"application,omitempty"`
	Client      string `json:"client,omitempty"`
	Sender      string `json:"sender,omitempty"`
	// Outside is set if the recipient is in another organization.
	Outside bool   `json:"outside,omitempty"`
	Router  string `json:"router,omitempty"`
	Domain  string `json:"domain,omitempty"`
	// Provider names the operator of the domain's MX hosts. It is empty for a configured next hop.
	Provider string `json:"provider,omitempty"`
	// Node is the node whose address MX hosts have seen. If a configured next hop refuses one, another takes over.
	Node string `json:"node,omitempty"`
}

// scope returns the mail's scope of a kind, if it has one.
func (m *Mail) scope(kind Kind) (Scope, bool) {
	s := Scope{Inbound: m.Inbound, Kind: kind}
	switch kind {
	case All:
		return s, true
	case Outside:
		return s, m.Outside
	case Router:
		s.Name = m.Router
	case Application:
		s.Name = m.Application
	case Client:
		s.Name = m.Client
	case Sender:
		s.Name = m.Sender
	case Domain:
		s.Name = m.Domain
	case Provider:
		s.Name = m.Provider
	case Node:
		s.Name = m.Node
	}
	return s, s.Name != ""
}

// isIn reports whether s selects the mail.
func (m *Mail) isIn(s Scope) bool {
	own, ok := m.scope(s.Kind)
	return ok && own == s
}
