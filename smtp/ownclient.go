package smtp

import (
	"context"
	"time"

	"quorumta/policy"
	"quorumta/smtp/rules"
)

// The lookups of isOwnAfterLookups delay the refusal of an untrusted client. If one of them hangs, some time remains
// for the others.
const (
	trustLookupTimeout = 1300 * time.Millisecond
	trustLookupsBudget = 1700 * time.Millisecond
)

// Clients returns the current Policy.Clients.
func (s *Server) Clients() *rules.Clients { return s.policy.Load().Clients }

// classification caches the result of rules.Clients.IsOwn for a connection, with the inputs that can change.
type classification struct {
	clients     *rules.Clients
	certificate string
	isOwn       bool
}

// isOwnConnection reports whether a client is ours before it has logged in or sent any mail.
func (p *endpoint) isOwnConnection(v *connState, certificate string) bool {
	clients := p.policy().Clients
	if v.app != nil || v.account != "" || p.isDeclaredClient(v.addr) {
		return true
	}
	if clients == nil || v.replayed {
		return false
	}
	if v.classification.clients != clients || v.classification.certificate != certificate {
		f := &policy.Input{ClientIP: v.addr, Listener: p.Name, Certificate: certificate, Queries: v.lookups}
		v.classification = classification{clients, certificate, clients.IsOwn(f)}
	}
	return v.classification.isOwn
}

// isOwnAfterLookups is like isOwnConnection, but looks up the client's name and queries slow tables if the rules need
// them. It returns false if the lookups that could show that the client is ours do not succeed in time.
func (p *endpoint) isOwnAfterLookups(ctx context.Context, v *connState, certificate string) bool {
	clients := p.policy().Clients
	if clients == nil {
		return false
	}
	name := func(ctx context.Context) (string, error) {
		if p.Options.NoReverseDNS {
			return "", nil
		}
		return p.server.o.LookupReverse(ctx, v.addr)
	}
	ctx, cancel := context.WithTimeout(ctx, trustLookupsBudget)
	defer cancel()
	queries := policy.NewLiveLookupCache(ctx, trustLookupTimeout, name, v.lookups)
	return clients.IsOwn(&policy.Input{ClientIP: v.addr, Listener: p.Name, Certificate: certificate, Queries: queries})
}

// IsOwnClient reports whether the client is ours, as rules.Clients defines it.
func (s *session) IsOwnClient() bool {
	return s.conn.Login() != "" || s.sentOwnMail || s.endpoint.isOwnConnection(s.state, s.certificate)
}

// classifyMail records whether the mail that a stage has just decided on shows that the client is ours.
func (s *session) classifyMail(stage string, f *policy.Input, d *Decision) {
	clients := s.tx.policy.Clients
	informative := stage == stageRcpt || (stage == stageContent && d.assignedName() != "")
	if !informative || clients == nil || s.state.replayed || s.IsOwnClient() {
		return
	}
	x := *f
	x.ClientName = s.client.Name
	x.Queries = policy.NewOfflineCache(f.Queries, s.state.lookups)
	if stage == stageContent && len(s.tx.envelope.Recipients) > 0 {
		x.Rcpt = s.tx.envelope.Recipients[0].Address
	}
	s.sentOwnMail = clients.IsOwnMail(&x)
}
