package breaker

import (
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/mail"
	"quorumta/policy/providers"
	"quorumta/queue/event"
	"quorumta/telemetry/mailflow"
)

// Category says what a configured hop's reply objects to.
type Category uint8

const (
	// NoReply is a positive reply, or a failure without a reply.
	NoReply Category = iota
	// Access is a 4xx or 5xx refusal of this node's address, account or certificate.
	Access
	// Rejection is recognized as being about the recipient, the sender or the content, or an administrator's
	// reply rule says how to handle it.
	Rejection
	// Throttling is a limit, greylisting or another request to come back later.
	Throttling
	// Unrecognized is any other 4xx or 5xx reply.
	Unrecognized
)

var (
	// clientRejectionPattern matches refusals of the client that the reply rules treat as general policy.
	clientRejectionPattern = lazyregexp.New(`(?i)^... .\.7\.(57|64) |(client|tls|peer) certificate|certificate (is |has )?(required|expired|not trusted)` +
		`|\b(ip|ip address|client|your (host|server))\b.{0,50}\bnot (\w+ ){0,2}(allowed|authori[sz]ed|permitted|(allow|white).?list)` +
		`|(unauthori[sz]ed|untrusted) (ip|client)\b|(client host|helo command) rejected|not authori[sz]ed to relay` +
		`|(smtp|sending|relay) account (\w+ ){0,2}(suspended|disabled|locked|blocked)|sending (is )?(paused|suspended|disabled) for this account`)
	// contentRejectionPattern matches the verdicts of content filters and sender authentication, and requirements of the
	// message that the hop cannot meet.
	contentRejectionPattern = lazyregexp.New(`(?i)^... .\.(6\.\d+|2\.3|3\.4|4\.[67]|7\.30) |too (large|big|long)` +
		`|\b(spam|virus|malware|infected|phishing|content|attachments?|headers?|urls?|size|spf|dkim|dmarc)\b`)
	// formatRejectionPattern and payloadRejectionPattern match those of them that are not meant for all mail of an account, as "spam" can be.
	formatRejectionPattern  = lazyregexp.New(`(?i)^... .\.(6\.\d+|2\.3|3\.4|4\.[67]|7\.30) |too (large|big|long)| size\b`)
	payloadRejectionPattern = lazyregexp.New(`(?i)[ (](virus|malware|infected|content|attachments?)\b`)
	accountPattern          = lazyregexp.New(`(?i)\baccount\b`)
	// clientHostPattern matches a reply that mentions the connecting host.
	clientHostPattern = lazyregexp.New(`(?i)\b(ip|client|host)\b`)
	// quotedReplyPattern matches a reply in which the hop quotes the recipient's own server.
	quotedReplyPattern = lazyregexp.New(`(?i)(undeliverable|unverified) address| said: `)
)

// Classify returns the category of a configured hop's reply r, which caused an error of the given kind and has the
// given class.
func Classify(kind event.ErrorKind, class providers.Class, r mail.Reply) Category {
	affectsAllMail := class.Scope == providers.ScopeAccount || class.Scope == providers.ScopeIP
	switch {
	case !r.Transient() && !r.Permanent():
		return NoReply
	case isThrottling(class):
		return Throttling
	case class.Custom && affectsAllMail && class.Rule.Action != providers.GiveUp && class.Rule.Action != providers.Suppress:
		return Access
	case class.Custom:
		return Rejection
	case kind == event.ErrorAuth, kind == event.ErrorGreeting && r.Permanent():
		return Access
	case class.RejectsRecipient(), class.Scope == providers.ScopeSender, class.Meaning == providers.TooManyRecipients:
		return Rejection
	}
	line := providers.Normalize(r)
	listed := class.Meaning == providers.Listed || class.Meaning == providers.Reputation
	switch {
	case quotedReplyPattern.MatchString(line):
		return Rejection
	case listed && (!affectsAllMail || (kind == event.ErrorContent && !clientHostPattern.MatchString(line))):
		return Rejection // the listing is that of a domain or link in the message
	case affectsAllMail:
		return Access
	case contentRejectionPattern.MatchString(line):
		return Rejection
	case clientRejectionPattern.MatchString(line):
		return Access
	}
	return Unrecognized
}

// hint is what the wording of a reply suggests. Evidence overrules all hints except hintFinal.
type hint uint8

const (
	hintNone hint = iota
	// hintFinal is for the replies that an administrator's rule or a limit of the session handles.
	hintFinal
	hintAccess
	// hintAccount is for a rejection that mentions an account, which may be ours.
	hintAccount
	hintSender
	hintLimit
	hintMailbox
	hintContent
	hintGreylisting
)

// blamesMail reports whether the reply is taken at its word unless there is evidence against it.
func (h hint) blamesMail() bool { return h == hintMailbox || h == hintContent || h == hintGreylisting }

// hintOf returns what the wording and class of a failure's reply suggest as its cause. The hint decides what happens if
// there is no better evidence.
func hintOf(r *Result) hint {
	c := r.Class
	line := providers.Normalize(r.Reply)
	switch {
	case Classify(r.Kind, c, r.Reply) == Access:
		return hintAccess
	case c.Custom, c.Meaning == providers.TooManyRecipients, c.Action == providers.NewConnection:
		return hintFinal
	case c.Temporary && (c.Action.ReducesRate() || c.Meaning == providers.Quota):
		return hintLimit
	case c.Meaning == "greylisted" && !r.Rejected:
		return hintGreylisting
	case mailflow.IsRoutineFailure(r.Reply, c), !r.Rejected && c.RejectsRecipient(), quotedReplyPattern.MatchString(line):
		return hintMailbox
	case c.Scope == providers.ScopeSender:
		return hintSender
	case !r.Rejected:
		return hintNone
	case accountPattern.MatchString(line):
		return hintAccount
	case formatRejectionPattern.MatchString(line), r.Kind == event.ErrorContent && payloadRejectionPattern.MatchString(line):
		return hintContent
	}
	return hintNone
}

// isThrottling reports whether a reply of class c asks us to send less, or later.
func isThrottling(c providers.Class) bool {
	switch c.Meaning {
	case providers.TooFast, providers.Quota, providers.TooManyConnections, providers.TooManyMessages, providers.Later, "busy", "greylisted":
		return true
	}
	return c.Temporary && c.Action.ReducesRate()
}

const (
	// annotation follows a reply that the hop gives for other mail too. It is stored with
	// the recipient and read by later leaders, so it must not change.
	annotation = " (" + event.RemarkRejectsOthers + ")"
	// maxAnnotatedBytes leaves space for the annotation in a stored reply.
	maxAnnotatedBytes = 400
)

// annotate returns r with the annotation.
func annotate(r mail.Reply) mail.Reply {
	r.Text = strings.ToValidUTF8(r.Text[:min(len(r.Text), maxAnnotatedBytes)], "") + annotation
	return r
}

// WithoutAnnotation returns a stored reply as the hop gave it.
func WithoutAnnotation(r mail.Reply) mail.Reply {
	r.Text = strings.TrimSuffix(r.Text, annotation)
	return r
}

// IsAnnotated reports whether a breaker has found that the hop gives r for other mail too.
func IsAnnotated(r mail.Reply) bool { return strings.HasSuffix(r.Text, annotation) }

// inTransaction reports whether errors of this kind are replies to MAIL, RCPT, DATA or the final dot. All others
// are host failures, which never bounce mail.
func inTransaction(kind event.ErrorKind) bool {
	return kind == event.ErrorSender || kind == event.ErrorRecipient || kind == event.ErrorContent
}

// maxQuotedBytes limits the result of Quote.
const maxQuotedBytes = 200

// maskedLoginPattern matches what remains of a login name that is an address.
var maskedLoginPattern = lazyregexp.New(`login as @:? `)

// Quote formats a reply for a metric label: on one line, in printable ASCII and without mail addresses.
func Quote(r mail.Reply) string {
	line := r.Text
	if r.Code != 0 {
		line = strings.ReplaceAll(providers.Normalize(r), "<@>: ", "")
		line = maskedLoginPattern.ReplaceAllString(line, "")
	}
	return strings.Map(func(c rune) rune {
		if c < ' ' || c > '~' {
			return '?'
		}
		return c
	}, truncateQuote(line))
}

// truncateQuote limits line to maxQuotedBytes, and omits an annotation that would be cut. It goes by the parentheses,
// because words of the annotation are masked if they also appear in the subject.
func truncateQuote(line string) string {
	if len(line) <= maxQuotedBytes {
		return line
	}
	if start := strings.LastIndex(line, " ("); start >= len(line)-len(annotation) && strings.HasSuffix(line, ")") {
		line = line[:start]
	}
	return line[:min(len(line), maxQuotedBytes)]
}
