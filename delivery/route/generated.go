package route

import (
	"strings"

	"quorumta/mail"
)

// rewriteStep takes the place of a router's name if a rewrite rule has replaced the recipient of a generated message.
const rewriteStep = "(rewrites)"

// rewriteGenerated applies the recipient rewrites to a message that the relay has generated, which has not been
// through the SMTP session that applies them to other mail. It declines if the recipient stays the same.
//
// This is a step of routing, not of generating the message, so that a rule that fails defers the message.
func (w *walk) rewriteGenerated() Decision {
	if w.rewrite == nil || !w.Input.IsDSN || len(w.Ancestors) > 0 {
		return Decision{Kind: decline}
	}
	to, rules, err := w.rewrite(w.Input, w.Input.Rcpt)
	if err != nil {
		return deferDecision(rewriteStep, "4.3.5", err.Error())
	}
	if to == w.Input.Rcpt {
		return Decision{Kind: decline}
	}
	return Decision{Kind: Expand, Router: rewriteStep, Children: []Child{{Address: to}}, Reply: mail.Reply{Text: "rewritten by " + strings.Join(rules, ", ")}}
}

// isRewritten reports whether a is the recipient, and the result of rewriteGenerated. A router that redirects
// bounces to their own recipient in order to rewrite it, as imported configurations may, must not do so again.
func (w *walk) isRewritten(a mail.Address) bool {
	return a == w.Input.Rcpt && len(w.Ancestors) > 0 && w.Ancestors[0].Router == rewriteStep
}
