package hopcheck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/recipient"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/event"
)

// errNoResponse ends a session after sessionTimeout.
var errNoResponse = fmt.Errorf("no response within the test's limit of %s", sessionTimeout)

// tryHop opens a session with h, offers its recipient, and records the steps.
func (r *run) tryHop(ctx context.Context, h *hop) {
	r.addRouteSteps(h)
	if h.suspended && !r.requested {
		return
	}
	if !r.o.Sites.Verifies(*h.target) {
		h.add(api.StageRecipient, api.TestUnknown, "this transport can be tested only by sending a message")
		return
	}
	ctx, cancel := context.WithTimeoutCause(ctx, sessionTimeout, errNoResponse)
	defer cancel()
	trial := r.o.Sites.NewTrial(*h.target)
	conn, failure := trial.Connect(ctx, nil, r.purpose)
	if failure != nil {
		h.addSetupFailure(trial, failure)
		return
	}
	defer conn.Leave(ctx)
	r.o.Reached(h.target.Hosts)
	if len(h.target.Hosts) == 0 {
		h.add(api.StageConnection, api.TestOK, conn.Peer().Host)
	} else {
		h.addConnection(trial)
		h.addTLS(trial)
		h.addLogin(trial)
	}
	if h.m != nil {
		r.offerEnvelope(ctx, h, trial, conn)
	}
}

// addRouteSteps records the results of routing, and anything that makes real mail wait although the hop may work.
func (r *run) addRouteSteps(h *hop) {
	result := api.TestOK
	detail := "router " + h.Router + ", transport " + h.Transport
	if h.suspended {
		result = api.TestUnknown
		detail += "; this mail is suspended, see quorumta site list"
	}
	for _, s := range r.o.Sites.All() {
		if _, open := s.Breaker().Refusal(); open && s.Key() == h.target.Key {
			detail += "; the circuit breaker is open until the hop accepts queued mail"
		}
	}
	h.add(api.StageRoute, result, detail)
	var addresses []string
	for _, host := range h.target.Hosts {
		addresses = append(addresses, describeHost(host))
	}
	slices.Sort(addresses)
	if len(addresses) > 0 {
		h.add(api.StageDNS, api.TestOK, strings.Join(addresses, ", "))
	}
}

// describeHost returns the name and address of a host.
func describeHost(h route.Host) string {
	if h.Name == h.Addr.String() {
		return h.Name
	}
	return h.Name + " [" + h.Addr.String() + "]"
}

// addConnection records that the host has accepted the connection.
func (h *hop) addConnection(t *site.Trial) {
	h.add(api.StageConnection, api.TestOK, "from "+t.LocalIP+" to "+describeHost(t.Host))
}

// addTLS records the result of a TLS negotiation that the policy accepts.
func (h *hop) addTLS(t *site.Trial) {
	switch {
	case t.Downgraded && t.TLS == "":
		h.add(api.StageTLS, api.TestSkipped, "TLS has failed; mail is sent unencrypted, possibly after a delay")
	case t.TLS == "":
		h.add(api.StageTLS, api.TestSkipped, "the session is not encrypted")
	default:
		h.add(api.StageTLS, api.TestOK, t.TLS)
	}
}

// addLogin records whether an established session is authenticated.
func (h *hop) addLogin(t *site.Trial) {
	if t.LoggedIn {
		h.add(api.StageLogin, api.TestOK, "as "+t.User)
	} else {
		h.add(api.StageLogin, api.TestSkipped, "no credentials were sent")
	}
}

// addSetupFailure records the steps of a session that could not be set up.
func (h *hop) addSetupFailure(t *site.Trial, f *site.Failure) {
	stage := stageOf(f)
	if stage != api.StageConnection && t.Host.Addr.String() == f.IP {
		h.addConnection(t)
	}
	if stage == api.StageLogin && t.Negotiated {
		h.addTLS(t)
	}
	if t.Withheld {
		h.add(stage, api.TestUnknown, f.Reply.Text)
	} else {
		h.addFailure(t, stage, f)
	}
}

// stageOf returns the stage at which the setup of a session has failed.
func stageOf(f *site.Failure) api.TestStage {
	lacksToken := f.Kind == event.ErrorConnect && f.Reply.Enhanced == "4.7.0"
	switch {
	case f.Kind == event.ErrorAuth || lacksToken:
		return api.StageLogin
	case f.Kind == event.ErrorTLS || f.Kind == event.ErrorTLSRequired:
		return api.StageTLS
	}
	return api.StageConnection
}

// addFailure records a failed step. Greylisting and rate limits leave it open whether the hop would accept the mail.
func (h *hop) addFailure(t *site.Trial, stage api.TestStage, f *site.Failure) {
	if t.Throttled(f) {
		h.add(stage, api.TestUnknown, describeReply(f.Reply))
	} else {
		h.fail(stage, f)
	}
}

// offerEnvelope sends the MAIL and RCPT commands that a delivery would send.
func (r *run) offerEnvelope(ctx context.Context, h *hop, t *site.Trial, conn transport.Conn) {
	form, to, err := r.prepare(ctx, h, conn.Peer())
	if err != nil {
		r.o.Log.Warn("failed to prepare the message of a delivery test", "error", err)
		reason := "cannot prepare the message"
		if refusal, ok := errors.AsType[*outgoing.PrepareError](err); ok { // its cause may quote a table
			reason = refusal.Reply.Text
		}
		h.failWith(api.StageSender, reason+"; see this node's log")
		return
	}
	res, failure := t.Offer(ctx, conn, form.From, to)
	if res.Mail.Positive() {
		h.add(api.StageSender, api.TestOK, "<"+form.From.String()+">: "+res.Mail.String()+"; DKIM: "+cmp.Or(form.Keys, api.Unsigned))
	}
	switch {
	case failure == nil:
		h.add(api.StageRecipient, api.TestOK, "<"+to.String()+">: "+res.Rcpts[0].String())
	case res.Mail.Positive() || failure.Kind == event.ErrorRecipient:
		h.addFailure(t, api.StageRecipient, failure)
	default:
		h.addFailure(t, api.StageSender, failure)
	}
}

// prepare rewrites and signs the message for peer. It returns the closed form and the rewritten recipient.
func (r *run) prepare(ctx context.Context, h *hop, peer transport.Peer) (outgoing.Prepared, mail.Address, error) {
	a := &h.m.Accepted
	facts := recipient.PolicyVariables(h.m.Message, h.n)
	facts.Data = h.handling.Data
	facts = r.Router.VariablesFor(h.Router, facts)
	form, err := r.Outgoing.Prepare(ctx, outgoing.Input{
		ID: a.ID, Content: strings.NewReader(h.m.content), Open: func() (io.ReadCloser, error) { return h.m.Open(a) }, Size: a.Size,
		Facts: facts, From: h.handling.ReturnPath(a.Envelope.From), Forwarded: recipient.IsForwarded(h.m.Message, h.n), Delivers: peer.Delivers,
		Add: h.handling.Add, Remove: h.handling.Remove, UTF8: a.Envelope.UTF8, Now: h.m.At, Transport: h.Transport,
		Untrusted: func() bool { return a.Client.IP != "" && r.o.Queue.IsKnownUntrusted(a) },
	})
	if err != nil {
		return form, mail.Address{}, err
	}
	form.Close()
	to := []mail.Recipient{h.m.Recipients[h.n].Recipient}
	err = r.Outgoing.RewriteRecipients(h.Transport, to, func(int) *policy.Input { return facts }, a.Envelope.UTF8)
	return form, to[0].Address, err
}
