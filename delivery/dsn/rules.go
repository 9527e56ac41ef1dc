package dsn

import (
	"net/netip"
	"strings"

	"quorumta/mail"
	"quorumta/policy"
	"quorumta/queue/state"
)

// Rules configure which DSNs are sent, and in which language.
type Rules struct {
	// Suppress omits a recipient from the DSN if any rule matches. This prevents backscatter to forged senders
	// (RFC 5321, section 6.2).
	Suppress []Rule
	// WarnIf is the condition for sending a delay warning. If nil, all mail except bulk mail gets one.
	WarnIf *policy.ReportCondition
	// Languages select the templates; the first matching rule wins. If none matches, the message's
	// Content-Language is used if it has templates.
	Languages []Rule
}

// Rule is a named condition.
type Rule struct {
	Name string
	If   *policy.ReportCondition
	// Language names the template language, for rules in Languages.
	Language string
}

// Addressee returns the address that receives the DSN about recipient n: the reverse-path used for that
// recipient, or the postmaster for a double bounce. It returns the null Address if there is none. A DSN never
// goes to a null reverse-path (RFC 5321, section 6.1), and a failed double bounce causes no further one.
func (b *Builder) Addressee(kind Kind, m *state.Message, n int, handling mail.Handling) mail.Address {
	sender := m.Accepted.Envelope.From
	if !sender.IsNull() {
		return handling.ReturnPath(sender)
	}
	isOwnDSN := m.Accepted.Cause != "" && !m.Accepted.Journal
	if b.OmitOwnDoubleBounces && isOwnDSN && m.Recipients[n].Address != b.BounceCopyTo {
		return mail.Address{}
	}
	if kind == Failure && b.DoubleBounces && m.Recipients[n].Address != b.Postmaster {
		return b.Postmaster
	}
	return mail.Address{}
}

// shouldReport reports whether a recipient belongs in the DSN, according to NOTIFY and the configured rules. A
// rule that fails to evaluate does not suppress it.
func (r *report) shouldReport(s Status) bool {
	if !r.notifyRequested(s) {
		return false
	}
	input := r.policyVariables(s)
	for _, rule := range r.Rules.Suppress {
		matches, err := rule.If.Eval(input)
		if err != nil {
			r.log().Warn("DSN suppression rule failed; sending the DSN", "rule", rule.Name, "id", r.m.Accepted.ID, "error", err)
		} else if matches {
			r.log().Info("report suppressed", "rule", rule.Name, "id", r.m.Accepted.ID, "to", r.to.String(), "report", r.kind.String())
			return false
		}
	}
	if r.kind != Delay {
		return true
	}
	if s.Overdue { // the sender requested this warning with DELIVERBY
		return true
	}
	if r.Rules.WarnIf == nil {
		return !input.IsBulk()
	}
	matches, err := r.Rules.WarnIf.Eval(input)
	if err != nil {
		r.log().Warn("the dsn.warn_if condition could not be evaluated; sending the delay warning", "id", r.m.Accepted.ID, "error", err)
	}
	return matches || err != nil
}

// notifyRequested reports whether the recipient's NOTIFY parameter requests this kind of DSN. It is always
// true for double bounces and traced recipients.
func (r *report) notifyRequested(s Status) bool {
	return r.isDoubleBounce() || s.Traced || r.m.Recipients[s.Recipient].Notify.Wants(r.kind.notify())
}

// policyVariables returns the policy variables for evaluating DSN rules on a recipient.
func (r *report) policyVariables(s Status) *policy.ReportInput {
	a := &r.m.Accepted
	ip, err := netip.ParseAddr(a.Client.IP)
	if err != nil {
		ip = netip.Addr{} // locally generated DSNs have no client
	}
	return &policy.ReportInput{
		ClientIP: ip, ClientName: a.Client.Name, Helo: a.Client.Helo, Login: a.Client.Login, Listener: a.Client.Listener,
		Sender: a.Envelope.From, Rcpt: r.m.Recipients[s.Recipient].Address, Size: a.Size,
		Age: r.now.Sub(r.m.At), Header: r.header, Report: r.kind.String(),
		Error: s.Error.String(), Code: s.Reply.Code, Text: s.Reply.Text,
	}
}

// language selects the template language: by rule, then by the Content-Language header, then English.
func (r *report) language() string {
	input := r.policyVariables(r.rcpts[0])
	for _, rule := range r.Rules.Languages {
		matches, err := rule.If.Eval(input)
		if err != nil {
			r.log().Warn("DSN language rule failed and was skipped", "rule", rule.Name, "id", r.m.Accepted.ID, "error", err)
		} else if matches {
			return rule.Language
		}
	}
	// Language tags, such as "de-AT, en" (RFC 3282, section 2).
	for tag := range strings.SplitSeq(r.header["content-language"], ",") {
		primary, _, _ := strings.Cut(strings.TrimSpace(tag), "-")
		if r.templates.Has(primary) {
			return primary
		}
	}
	return defaultLanguage
}
