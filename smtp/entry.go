package smtp

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/mail/submission"
	"quorumta/policy"
	"quorumta/policy/applications"
	"quorumta/policy/rewrite"
)

// apiKey returns the name of the client's API key, or "".
func (s *session) apiKey() string {
	if s.state.app != nil {
		return s.state.app.Name
	}
	if s.endpoint.IsAPI { // a replay has only the login
		name, _ := applications.CredentialOwner(s.client.Login)
		return name
	}
	return ""
}

// identify returns the declared application that the client belongs to, or nil.
func (s *session) identify(p *Policy) *applications.Entry {
	return p.Applications.Identify(applications.Client{APIKey: s.apiKey(), Login: s.client.Login, Aliases: s.logins, Addr: s.state.addr})
}

// entry returns the declared application that the message belongs to, or nil. Its client has been identified as that
// application, or a rule has assigned the name.
func (t *transaction) entry() *applications.Entry {
	if t.identified != nil || t.application == "" {
		return t.identified
	}
	return t.policy.Applications.ByName(t.application)
}

// sandbox returns the sandbox that applies to the transaction's message, or nil.
func (s *session) sandbox(t *transaction) *applications.Sandbox {
	return t.policy.Applications.SandboxOf(t.entry(), s.state.addr)
}

// isDeclaredClient reports whether an address is in the clients of a declared application.
func (p *endpoint) isDeclaredClient(addr netip.Addr) bool {
	return p.policy().Applications.ByAddress(addr) != nil
}

// checkEntryEnvelope returns a rejection if the sender or the declared size is not allowed for e, which may be nil.
func (s *session) checkEntryEnvelope(stage string, e *applications.Entry, to string) *rejection {
	t := s.tx
	switch {
	case e == nil:
		return nil
	case e.IsTooLarge(t.declaredSize):
		return s.rejectEntrySize(stage, e, to)
	case !e.Senders.Allows(t.originalSender, s.isOwnDomain):
		text := "Application " + e.Name + " is not authorized to use this sender address: " + t.originalSender.String()
		return s.rejectByEntry(stage, e, mail.Reply{Code: 553, Enhanced: "5.7.1", Text: text}, to)
	}
	return nil
}

// checkEntrySize returns a rejection if the content so far exceeds the size limit of the message's application.
func (s *session) checkEntrySize(t *transaction) error {
	e := t.entry()
	if !e.IsTooLarge(t.size) {
		return nil
	}
	if !t.recorded.contentComplete {
		t.recorded.exceededLimit = e.MaxMessageBytes
	}
	return s.rejectEntrySize(stageContent, e, formatRecipients(t.envelope.Recipients))
}

// checkEntryMessage returns a rejection if the entry of a complete message's application does not allow its size, its
// sender or an address in its From header. readHeader is called only if the senders are restricted.
func (s *session) checkEntryMessage(t *transaction, readHeader func() (header.Header, error)) error {
	e := t.entry()
	if err := s.checkEntrySize(t); err != nil || !e.RestrictsSenders() {
		return err
	}
	to := formatRecipients(t.envelope.Recipients)
	if rejected := s.checkEntryEnvelope(stageContent, e, to); rejected != nil {
		return rejected
	}
	h, err := readHeader()
	if err != nil {
		return s.stageFailure(stageContent, err)
	}
	authors := fromAddresses(h)
	if len(authors) > maxAuthors {
		return rejectTooManyAuthors.reply()
	}
	for _, a := range authors {
		if !s.isAllowedAuthor(e, a) {
			text := "Application " + e.Name + " is not authorized to use the address in the From header"
			if !a.IsNull() {
				text += ": " + a.String()
			}
			return s.rejectByEntry(stageContent, e, mail.Reply{Code: 550, Enhanced: "5.7.1", Text: text}, to)
		}
	}
	return nil
}

// isAllowedAuthor reports whether e allows a result of fromAddresses. It allows the author that completing the header
// gives to mail from the null sender.
func (s *session) isAllowedAuthor(e *applications.Entry, a mail.Address) bool {
	if s.tx.originalSender.IsNull() && strings.EqualFold(a.Local, "mailer-daemon") && s.isOwnDomain(a.Domain) {
		return true
	}
	return !a.IsNull() && e.Senders.Allows(a, s.isOwnDomain)
}

// completeForEntry is rules.CompleteHeader. If the entry does not allow an author such as "root" in this node's domain, but
// does in that of the envelope sender, it completes the header with the latter, as the client's own host would have.
func completeForEntry(s *session, rules submission.Rules, h header.Header) header.Header {
	origin := s.submissionOrigin()
	completed := rules.CompleteHeader(h, origin)
	e := s.tx.entry()
	isRefused := func(a mail.Address) bool { return !s.isAllowedAuthor(e, a) }
	if !e.RestrictsSenders() || origin.From.IsNull() || !slices.ContainsFunc(fromAddresses(completed), isRefused) {
		return completed
	}
	rules.Domain = origin.From.Domain
	if other := rules.CompleteHeader(h, origin); !slices.ContainsFunc(fromAddresses(other), isRefused) {
		return other
	}
	return completed
}

// checkRecipientDomain returns a rejection if the message's application may not send to a recipient that decision d has
// accepted. The rewritten address counts, since the mail goes there.
func checkRecipientDomain(s *session, d *Decision, to mail.Address) error {
	e := s.tx.policy.Applications.ByName(cmp.Or(s.tx.application, d.assignedName()))
	if !e.RestrictsRecipients() || d.Verdict == policy.Discard {
		return nil
	}
	rewritten, err := s.rewriteAddress(to, rewrite.EnvelopeTo, e.Name)
	if err != nil || e.RecipientDomains.Contains(rewritten) {
		return err
	}
	rejected := s.rejectByEntry(stageRcpt, e, recipientDomainReply(e, to), to.String())
	s.server.metrics.countRejection(s.conn.Context(), rejected.reason)
	return rejected.SMTPError
}

// recipientDomainReply returns the reply for a recipient to whom e may not send.
func recipientDomainReply(e *applications.Entry, to mail.Address) mail.Reply {
	return mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Application " + e.Name + " is not authorized to send to " + to.String()}
}

// isOwnDomain reports whether this node or another one completes the client's unqualified addresses with a domain.
func (s *session) isOwnDomain(domain string) bool {
	if s.submission != nil && mail.Fold(domain) == mail.Fold(s.submission.Domain) {
		return true
	}
	return s.tx.policy.Env.IsHostname(domain)
}

// rejectEntrySize logs and returns the rejection of a message that is too large for e.
func (s *session) rejectEntrySize(stage string, e *applications.Entry, to string) *rejection {
	d := entrySizeDecision(e)
	return s.rejectByEntry(stage, e, d.Reply, to)
}

// entrySizeDecision returns the decision about a message that is too large for e.
func entrySizeDecision(e *applications.Entry) policy.Decision {
	text := fmt.Sprintf("Message exceeds the size limit of application %s (%d bytes)", e.Name, e.MaxMessageBytes)
	return policy.Decision{Rule: e.RuleName(), Verdict: policy.Reject, Reply: mail.Reply{Code: 552, Enhanced: "5.3.4", Text: text}}
}

// rejectByEntry logs and returns a rejection in the name of e.
func (s *session) rejectByEntry(stage string, e *applications.Entry, reply mail.Reply, to string) *rejection {
	s.state.rejectedApplication = e.Name
	return s.rejectByRule(stage, &policy.Decision{Rule: e.RuleName(), Verdict: policy.Reject, Reply: reply}, to)
}

// admitForApplication applies the entry and the rate limits of the message's application to a recipient that the rcpt
// stage has accepted with decision d. input has the name that the stage has assigned, if any.
func (s *session) admitForApplication(d *Decision, input *policy.Input) error {
	t := s.tx
	name := cmp.Or(t.application, d.assignedName())
	if name != t.application {
		if rejected := s.checkEntryEnvelope(stageRcpt, t.policy.Applications.ByName(name), input.Rcpt.String()); rejected != nil {
			s.server.metrics.countRejection(s.conn.Context(), rejected.reason)
			return rejected.SMTPError
		}
	}
	if d.Verdict == policy.Discard || !t.countsByApplication(name) || (name == "" && t.policy.Rates.NamedByContent) {
		return nil
	}
	if err := s.countApplication(t, input, t.recorded.before+len(t.effects)+1); err != nil {
		return err
	}
	if t.overLimit.Verdict == policy.Discard {
		d.Decision = t.overLimit
	}
	return nil
}
