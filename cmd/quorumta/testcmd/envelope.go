package testcmd

import (
	"context"
	"fmt"
	"strings"

	"quorumta/config"
	"quorumta/delivery/explain"
	"quorumta/delivery/route"
	"quorumta/mail"
	"quorumta/node/compile"
	"quorumta/policy"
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

// routeEnvelope rewrites the envelope in input as a node does when it accepts a message, and routes the result.
func (s *simulator) routeEnvelope(ctx context.Context, f *config.File, input *policy.Input, isPostmaster bool) (*routeResult, error) {
	rewrites, err := compile.Rewrites(f)
	if err != nil {
		return nil, err
	}
	requested := input.Rcpt
	s.originalSender = input.Sender
	s.utf8 = !input.Sender.IsASCII() || !requested.IsASCII()
	changes, err := rewrites.RewriteEnvelope(input, isPostmaster, s.utf8)
	a := &routeResult{Trace: explain.Trace{Steps: []route.Step{}}}
	if err == nil {
		a = s.route(ctx, route.Request{Input: input, Explain: true}, mail.Handling{})
	} else {
		a.Result = "defer"
		a.Reply = "451 4.3.5 " + err.Error()
	}
	a.Address = requested.String()
	if input.Rcpt != requested {
		a.Rewritten = input.Rcpt.String()
	}
	for _, c := range changes {
		r := envelopeRewrite{Rule: c.Rule, In: "recipient", Before: c.Before.String(), After: c.After.String()}
		if c.IsSender {
			r.In = "sender"
		}
		a.Rewrites = append(a.Rewrites, r)
	}
	return a, nil
}

// isPostmaster reports whether a node accepts mail for a without rewriting it (RFC 5321, section 4.5.1).
func isPostmaster(f *config.File, a mail.Address) bool {
	return strings.EqualFold(a.Local, "postmaster") && (a.Domain == "" || strings.EqualFold(a.Domain, f.Hostname))
}
