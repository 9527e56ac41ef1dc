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
func (r *testRun) tryHop(ctx context.Context, h *hop) {
	r.addRouteSteps(h)
	if h.suspended && !r.isManual {
		return
	}
	if !r.o.Sites.CanVerify(*h.target) {
		h.addStep(api.StageRecipient, api.TestUnknown, "this transport can be tested only by sending a message")
		return
	}
	ctx, cancel := context.WithTimeoutCause(ctx, sessionTimeout, errNoResponse)
	defer cancel()
	probe := r.o.Sites.NewDiagnostic(*h.target)
	conn, failure := probe.Connect(ctx, nil, r.purpose)
	if failure != nil {
		h.addSetupFailure(probe, failure)
		return
	}
	defer conn.Close(ctx)
	r.o.OnReached(h.target.Hosts)
	if len(h.target.Hosts) == 0 {
		h.addStep(api.StageConnection, api.TestOK, conn.Peer().Host)
	} else {
		h.addConnection(probe)
		h.addTLS(probe)
		h.addLogin(probe)
	}
	if h.message != nil {
		r.offerEnvelope(ctx, h, probe, conn)
	}
}

// addRouteSteps records the results of routing, and anything that makes real mail wait although the hop may work.
func (r *testRun) addRouteSteps(h *hop) {
	result := api.TestOK
	var detail strings.Builder
	detail.WriteString("router " + h.Router + ", transport " + h.Transport)
	if h.suspended {
		result = api.TestUnknown
		detail.WriteString("; this mail is suspended, see quorumta site list")
	}
	for _, s := range r.o.Sites.All() {
		if _, open := s.Breaker().Refusal(); open && s.Key() == h.target.Key {
			detail.WriteString("; the circuit breaker is open until the hop accepts queued mail")
		}
	}
	h.addStep(api.StageRoute, result, detail.String())
	var addresses []string
	for _, host := range h.target.Hosts {
		addresses = append(addresses, describeHost(host))
	}
	slices.Sort(addresses)
	if len(addresses) > 0 {
		h.addStep(api.StageDNS, api.TestOK, strings.Join(addresses, ", "))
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
func (h *hop) addConnection(t *site.Diagnostic) {
	h.addStep(api.StageConnection, api.TestOK, "from "+t.LocalIP+" to "+describeHost(t.Host))
}

// addTLS records the result of a TLS negotiation that the policy accepts.
func (h *hop) addTLS(t *site.Diagnostic) {
	switch {
	case t.Downgraded && t.TLS == "":
		h.addStep(api.StageTLS, api.TestSkipped, "TLS has failed; mail is sent unencrypted, possibly after a delay")
	case t.TLS == "":
		h.addStep(api.StageTLS, api.TestSkipped, "the session is not encrypted")
	default:
		h.addStep(api.StageTLS, api.TestOK, t.TLS)
	}
}

// addLogin records whether an established session is authenticated.
func (h *hop) addLogin(t *site.Diagnostic) {
	if t.LoggedIn {
		h.addStep(api.StageLogin, api.TestOK, "as "+t.User)
	} else {
		h.addStep(api.StageLogin, api.TestSkipped, "no credentials were sent")
	}
}

// addSetupFailure records the steps of a session that could not be set up.
func (h *hop) addSetupFailure(diagnostic *site.Diagnostic, f *site.Failure) {
	stage := failureStage(f)
	h.unreachable = !diagnostic.Host.Addr.IsValid() && (f.Kind == event.ErrorRefused || f.Kind == event.ErrorConnectTimeout)
	// First record the stages that succeeded before the failure.
	if stage != api.StageConnection && diagnostic.Host.Addr.String() == f.IP {
		h.addConnection(diagnostic)
	}
	if stage == api.StageLogin && diagnostic.Negotiated {
		h.addTLS(diagnostic)
	}
	if diagnostic.CredentialsWithheld {
		h.addStep(stage, api.TestUnknown, f.Reply.Text)
	} else {
		h.addFailure(diagnostic, stage, f)
	}
}

// failureStage returns the stage at which the setup of a session has failed.
func failureStage(f *site.Failure) api.TestStage {
	// This is how package site reports a missing OAuth token.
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
func (h *hop) addFailure(t *site.Diagnostic, stage api.TestStage, f *site.Failure) {
	if t.IsThrottling(f) {
		h.addStep(stage, api.TestUnknown, f.Reply.Describe())
	} else {
		h.fail(stage, f)
	}
}

// offerEnvelope sends the MAIL and RCPT commands that a delivery would send.
func (r *testRun) offerEnvelope(ctx context.Context, h *hop, t *site.Diagnostic, conn transport.Conn) {
	prepared, to, err := r.prepare(ctx, h, conn.Peer())
	if err != nil {
		r.o.Log.Warn("failed to prepare the message of a delivery test", "error", err)
		reason := "cannot prepare the message"
		if refusal, ok := errors.AsType[*outgoing.PrepareError](err); ok { // its cause may quote a table
			reason = refusal.Reply.Text
		}
		h.failWith(api.StageSender, reason+"; see this node's log")
		return
	}
	res, failure := t.OfferEnvelope(ctx, conn, prepared.From, to)
	if res.Mail.Positive() {
		h.addStep(api.StageSender, api.TestOK, "<"+prepared.From.String()+">: "+res.Mail.String()+"; DKIM: "+cmp.Or(prepared.Keys, api.Unsigned))
	}
	switch {
	case failure == nil:
		h.addStep(api.StageRecipient, api.TestOK, "<"+to.String()+">: "+res.Rcpts[0].String())
	case res.Mail.Positive() || failure.Kind == event.ErrorRecipient:
		h.addFailure(t, api.StageRecipient, failure)
	default:
		h.addFailure(t, api.StageSender, failure)
	}
}

// prepare rewrites and signs the message for peer. It returns the prepared message, whose content is already closed,
// and the rewritten recipient.
func (r *testRun) prepare(ctx context.Context, h *hop, peer transport.Peer) (outgoing.Prepared, mail.Address, error) {
	a := &h.message.Accepted
	input := recipient.PolicyVariables(h.message.Message, h.recipientIndex)
	input.Data = h.handling.Data
	input = r.Router.VariablesFor(h.Router, input)
	prepared, err := r.Outgoing.Prepare(ctx, outgoing.Input{
		ID: a.ID, Content: strings.NewReader(h.message.content), Open: func() (io.ReadCloser, error) { return h.message.OpenContent(a) }, Size: a.Size,
		PolicyInput: input, From: h.handling.ReturnPath(a.Envelope.From),
		Forwarded: recipient.IsForwarded(h.message.Message, h.recipientIndex), FinalDelivery: peer.FinalDelivery,
		Add: h.handling.Add, Remove: h.handling.Remove, UTF8: a.Envelope.UTF8, Now: h.message.At, Transport: h.Transport,
		Untrusted: func() bool { return a.Client.IP != "" && !r.o.Queue.IsOwnMail(a) },
	})
	if err != nil {
		return prepared, mail.Address{}, err
	}
	prepared.Close()
	routed := h.message.Recipients[h.recipientIndex].Recipient
	to := []mail.Recipient{routed}
	err = r.Outgoing.RewriteRecipients(h.Transport, to, func(int) *policy.Input { return input }, a.Envelope.UTF8)
	return prepared, recipient.ConfineRewrite(recipient.SandboxOf(r.Router, h.message.Message), routed, to[0]).Address, err
}
