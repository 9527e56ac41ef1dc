package testcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/queue/event"
	"quorumta/queue/intake"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/simulation"
)

// envelopeRewrite is a change to the envelope before routing.
type envelopeRewrite struct {
	Rule string `json:"rule"`
	// In is "sender" or "recipient".
	In     string `json:"in"`
	Before string `json:"before"`
	After  string `json:"after"`
}

// String describes the change in a line.
func (r envelopeRewrite) String() string {
	return fmt.Sprintf("rewrite %s: the %s <%s> becomes <%s>", r.Rule, r.In, r.Before, r.After)
}

// policyResult is what policy does with the mail of the described client.
type policyResult struct {
	// Result is accept, hold, discard, reject or defer. It is unknown if no session could be simulated.
	Result string `json:"result"`
	// Rules names the rules that have decided.
	Rules       []string `json:"rules,omitempty"`
	Application string   `json:"application,omitempty"`
	// Note says what was not checked.
	Note string `json:"note,omitempty"`
}

// lines formats the result as lines of text. p may be nil.
func (p *policyResult) lines() (lines []string) {
	if p == nil {
		return nil
	}
	if p.Application != "" {
		lines = append(lines, "application "+p.Application)
	}
	text := "policy: " + p.Result
	if len(p.Rules) > 0 {
		text += " by " + strings.Join(p.Rules, ", ")
	}
	if p.Note != "" {
		text += "; " + p.Note
	}
	return append(lines, text)
}

// routeMail shows what a node does with m, whose variables are in input. Policy runs only if m describes a client.
func (s *simulator) routeMail(ctx context.Context, f *config.File, m *simulation.Mail, input *policy.Input) (*routeResult, error) {
	s.originalSender = input.Sender
	s.utf8 = !input.Sender.IsASCII() || !input.Rcpt.IsASCII()
	if !m.Client.IsValid() && m.Login == "" {
		return s.routeWithoutPolicy(ctx, f, m, input)
	}
	accepted, policyErr := simulation.Accept(ctx, f, s.table, s.resolver, m)
	if policyErr == nil {
		return s.routeAccepted(ctx, f, m, input, accepted)
	}
	a, err := s.routeWithoutPolicy(ctx, f, m, input)
	if err == nil {
		a.Policy = &policyResult{Result: "unknown", Note: simulation.DescribeSkippedPolicy(policyErr)}
	}
	return a, err
}

// rewriteEnvelope applies the rewrite rules to input as a session does.
func (s *simulator) rewriteEnvelope(f *config.File, m *simulation.Mail, input *policy.Input) ([]rewrite.Change, error) {
	rules, err := compile.Rewrites(f)
	if err != nil {
		return nil, err
	}
	given, _ := mail.ParseAddress(m.To[0]) // Run has validated it
	return rules.RewriteEnvelope(input, isPostmaster(f, given), s.utf8)
}

// routeWithoutPolicy rewrites the envelope in input, and routes the result.
func (s *simulator) routeWithoutPolicy(ctx context.Context, f *config.File, m *simulation.Mail, input *policy.Input) (*routeResult, error) {
	requested := input.Rcpt
	changes, err := s.rewriteEnvelope(f, m, input)
	a := &routeResult{Steps: []route.Step{}, Result: "defer"}
	if err != nil {
		a.Reply = "451 4.3.5 " + err.Error()
		a.addEnvelope(requested, input.Rcpt, changes)
		return a, nil
	}
	submission := intake.Submission{
		Envelope: mail.Envelope{From: input.Sender, Recipients: []mail.Recipient{{Address: input.Rcpt}}, UTF8: s.utf8},
		Client:   event.Client{Helo: m.Helo, Login: m.Login, Listener: m.Listener},
	}
	if m.Client.IsValid() {
		submission.Client.IP = m.Client.String()
	}
	message := simulation.NewMessage(ctx, submission, nil, []byte(strings.Join(append(m.Header, "", ""), "\r\n")))
	message.Accepted.Size = m.SizeBytes
	results, err := s.route(ctx, message)
	if err != nil {
		return nil, err
	}
	results[0].addEnvelope(requested, input.Rcpt, changes)
	return results[0], nil
}

// routeAccepted shows the result of a session, and routes the message that it would queue.
func (s *simulator) routeAccepted(
	ctx context.Context, f *config.File, m *simulation.Mail, input *policy.Input, accepted *simulation.Acceptance,
) (*routeResult, error) {
	p := &policyResult{Result: "discard", Application: accepted.Application.String(), Note: accepted.DescribeAssumption()}
	a := &routeResult{Address: input.Rcpt.String(), Steps: []route.Step{}, Result: "discard", Policy: p}
	if reply := accepted.Replies[0]; reply.Code >= 400 {
		a.addRejection(reply)
	}
	if accepted.Message == nil {
		return a, nil
	}
	results, err := s.route(ctx, accepted.Message)
	if err != nil {
		return nil, err
	}
	stored := &accepted.Message.Accepted
	p.Result = "accept"
	p.Rules = event.RuleNames(stored.Rules)
	if slices.ContainsFunc(stored.PolicyActions, func(action event.PolicyAction) bool { return action.Hold }) {
		p.Result = "hold"
	}
	requested := input.Rcpt
	routed := requested
	a.Result = "expand"
	a.Children = results
	if len(results) == 1 {
		a = results[0]
		a.Policy = p
		routed = stored.Envelope.Recipients[0].Address
	}
	// The session does not say which rule has changed which address. The rewrite rules explain a change if they agree with it.
	input.Application = accepted.Application
	changes, _ := s.rewriteEnvelope(f, m, input)
	if input.Sender != stored.Envelope.From {
		changes = replaceChanges(changes, rewrite.Change{IsSender: true, Before: s.originalSender, After: stored.Envelope.From})
	}
	if input.Rcpt != routed {
		changes = replaceChanges(changes, rewrite.Change{Before: requested, After: routed})
	}
	a.addEnvelope(requested, routed, changes)
	return a, nil
}

// replaceChanges replaces the changes to the sender, or those to the recipient, with one that the session has made.
func replaceChanges(changes []rewrite.Change, actual rewrite.Change) []rewrite.Change {
	changes = slices.DeleteFunc(changes, func(c rewrite.Change) bool { return c.IsSender == actual.IsSender })
	if actual.Before == actual.After {
		return changes
	}
	actual.Rule = "(session)"
	return append(changes, actual)
}

// addRejection makes the reply with which policy refuses the mail the result.
func (a *routeResult) addRejection(reply simulation.Reply) {
	a.Reply = reply.String()
	a.Result = "defer"
	a.Policy.Result = "defer"
	if reply.Permanent() {
		a.Result = "fail"
		a.Policy.Result = "reject"
	}
	if reply.Rule != "" {
		a.Policy.Rules = []string{reply.Rule}
	}
}

// addEnvelope records the address that was asked about, and the changes that have led to the one that was routed.
func (a *routeResult) addEnvelope(requested, routed mail.Address, changes []rewrite.Change) {
	a.Address = requested.String()
	if routed != requested {
		a.Rewritten = routed.String()
	}
	for _, c := range changes {
		r := envelopeRewrite{Rule: c.Rule, In: "recipient", Before: c.Before.String(), After: c.After.String()}
		if c.IsSender {
			r.In = "sender"
		}
		a.Rewrites = append(a.Rewrites, r)
	}
}

// isPostmaster reports whether a node accepts mail for a without rewriting it (RFC 5321, section 4.5.1).
func isPostmaster(f *config.File, a mail.Address) bool {
	return strings.EqualFold(a.Local, "postmaster") && (a.Domain == "" || strings.EqualFold(a.Domain, f.Hostname))
}
