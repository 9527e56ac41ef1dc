package feedback

import (
	"strings"

	"github.com/emersion/go-message"

	"quorumta/internal/lazyregexp"
	"quorumta/mail"
)

// maxParagraph limits the text examined for one address, in bytes.
const maxParagraph = 1000

var (
	// daemonPattern matches the From field of a bounce.
	daemonPattern = lazyregexp.New(`(?i)mailer-daemon|postmaster|mail delivery (?:sub)?system`)
	// failurePattern matches the subject or text of a bounce. delayedSubject and delayedText match those of a delay
	// warning.
	failurePattern = lazyregexp.New(`(?i)fail(?:ed|ure)|undeliver|returned mail|(?:not|n't) (?:be )?delivered|able to deliver|error`)
	delayedSubject = lazyregexp.New(`(?i)^\W*(?:warning|delayed|delivery (?:delayed|status notification\W+delay))`)
	delayedText    = lazyregexp.New(`(?i)not\s+yet\s+been\s+delivered|(?:is|been)\s+delayed|will\s+(?:be\s+retried|retry|keep\s+trying)|warning\s+(?:message\s+)?only|only\s+a\s+warning`)
	// returnedMessage matches the line where a bounce's own text ends.
	returnedMessage = lazyregexp.New(`(?im)^(?:(?:Received|Return-Path|DKIM-Signature|From|To|Subject|Message-ID):|.{0,40}(?:copy of (?:the|your) (?:original )?message|original message))`)
	// addressLinePattern matches a line that starts the paragraph about an address.
	addressLinePattern = lazyregexp.New(`(?i)(?:^\s*|\b(?:mail|message) to )<?([^\s<>:;,()"@]+@[^\s<>:;,()"@]*[^\s<>:;,()"@.])>?[:.]?`)
	// generatedFromPattern matches Exim's reference to the original recipient.
	generatedFromPattern = lazyregexp.New(`generated from ([^\s()]+)\)`)
)

// parsePlainBounce parses a bounce without a machine-readable part, as written by qmail, OpenSMTPD, dma and
// older versions of Exim and Sendmail. It returns nil if the message is not a bounce.
func parsePlainBounce(h message.Header, text string) *Report {
	subject := h.Get("Subject")
	bounceText := textWithoutReturnedMessage(text)
	// Without X-Failed-Recipients, a bounce must come from a mailer daemon, mention a failure and not be a delay
	// warning.
	switch listed := h.Has("X-Failed-Recipients"); {
	case !listed && !daemonPattern.MatchString(h.Get("From")),
		!listed && !failurePattern.MatchString(subject) && !failurePattern.MatchString(bounceText),
		!listed && (delayedSubject.MatchString(subject) || delayedText.MatchString(bounceText)):
		return nil
	}
	report := &Report{}
	seen := map[string]bool{}
	add := func(a mail.Address, reason string) {
		if a.IsNull() || seen[a.Key()] || len(report.Recipients) == maxRecipients {
			return
		}
		seen[a.Key()] = true
		r := Recipient{Address: a, Reply: parseReply(reason, "")}
		if m := generatedFromPattern.FindStringSubmatch(reason); m != nil {
			r.Original = parseAddress(m[1])
		}
		report.Recipients = append(report.Recipients, r)
	}
	for _, p := range splitParagraphs(text) {
		add(p.address, p.reason)
	}
	for one := range strings.SplitSeq(h.Get("X-Failed-Recipients"), ",") {
		add(parseAddress(one), "")
	}
	if len(report.Recipients) == 0 {
		return nil
	}
	return report
}

// textWithoutReturnedMessage returns the text of a bounce without the returned message.
func textWithoutReturnedMessage(text string) string {
	if at := returnedMessage.FindStringIndex(text); at != nil {
		return text[:at[0]]
	}
	return text
}

// paragraph is the part of a bounce's text about one address.
type paragraph struct {
	address mail.Address
	reason  string
}

// splitParagraphs splits a bounce's text at the lines that introduce an address.
func splitParagraphs(text string) (list []paragraph) {
	for line := range strings.Lines(textWithoutReturnedMessage(text)) {
		if m := addressLinePattern.FindStringSubmatchIndex(line); m != nil {
			a := parseAddress(line[m[2]:m[3]])
			if !a.IsNull() && (len(list) == 0 || a.Key() != list[len(list)-1].address.Key()) {
				if len(list) == maxRecipients {
					break
				}
				list = append(list, paragraph{address: a})
				line = line[m[1]:]
			}
		}
		if len(list) > 0 {
			p := &list[len(list)-1]
			line = strings.TrimSpace(line)
			if line != "" && len(p.reason) < maxParagraph {
				p.reason += line[:min(len(line), maxParagraph)] + " "
			}
		}
	}
	return list
}
