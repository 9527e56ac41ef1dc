package feedback

import (
	"regexp"
	"strings"

	"github.com/emersion/go-message"

	"quorumta/mail"
)

// maxParagraph is how many bytes of the text about one address are looked at.
const maxParagraph = 1000

var (
	// daemon is the author of a bounce.
	daemon = regexp.MustCompile(`(?i)mailer-daemon|postmaster|mail delivery (?:sub)?system`)
	// failed is in the subject or the text of a bounce; delayedSubject and delayedText are in
	// those of a warning.
	failed         = regexp.MustCompile(`(?i)fail(?:ed|ure)|undeliver|returned mail|(?:not|n't) (?:be )?delivered|able to deliver|error`)
	delayedSubject = regexp.MustCompile(`(?i)^\W*(?:warning|delayed|delivery (?:delayed|status notification\W+delay))`)
	delayedText    = regexp.MustCompile(`(?i)not\s+yet\s+been\s+delivered|(?:is|been)\s+delayed|will\s+(?:be\s+retried|retry|keep\s+trying)|warning\s+(?:message\s+)?only|only\s+a\s+warning`)
	// returnedMessage is the line at which a bounce's own text ends.
	returnedMessage = regexp.MustCompile(`(?im)^(?:(?:Received|Return-Path|DKIM-Signature|From|To|Subject|Message-ID):|.{0,40}(?:copy of (?:the|your) (?:original )?message|original message))`)
	// named is a line that begins the paragraph on an address.
	named = regexp.MustCompile(`(?i)(?:^\s*|\b(?:mail|message) to )<?([^\s<>:;,()"@]+@[^\s<>:;,()"@]*[^\s<>:;,()"@.])>?[:.]?`)
	// generated is how Exim names the original recipient.
	generated = regexp.MustCompile(`generated from ([^\s()]+)\)`)
)

// freehand reads a bounce that has a text for people alone, as qmail, OpenSMTPD, dma and older
// versions of Exim and Sendmail write it.
func freehand(h message.Header, text string) *Report {
	subject, own := h.Get("Subject"), ownText(text)
	switch listed := h.Has("X-Failed-Recipients"); {
	case !listed && !daemon.MatchString(h.Get("From")),
		!listed && !failed.MatchString(subject) && !failed.MatchString(own),
		!listed && (delayedSubject.MatchString(subject) || delayedText.MatchString(own)):
		return nil
	}
	report, seen := &Report{}, map[string]bool{}
	add := func(a mail.Address, reason string) {
		if a.IsNull() || seen[a.Key()] || len(report.Recipients) == maxRecipients {
			return
		}
		seen[a.Key()] = true
		r := Recipient{Address: a, Reply: reply(reason, "")}
		if m := generated.FindStringSubmatch(reason); m != nil {
			r.Original = address(m[1])
		}
		report.Recipients = append(report.Recipients, r)
	}
	for _, p := range paragraphs(text) {
		add(p.address, p.reason)
	}
	for one := range strings.SplitSeq(h.Get("X-Failed-Recipients"), ",") {
		add(address(one), "")
	}
	if len(report.Recipients) == 0 {
		return nil
	}
	return report
}

// ownText is the text of a bounce without the message that it returns.
func ownText(text string) string {
	if at := returnedMessage.FindStringIndex(text); at != nil {
		return text[:at[0]]
	}
	return text
}

// paragraph is what a text says of an address.
type paragraph struct {
	address mail.Address
	reason  string
}

// paragraphs finds the addresses that begin a line of a bounce's text, each with all that follows
// up to the next one.
func paragraphs(text string) (list []paragraph) {
	for line := range strings.Lines(ownText(text)) {
		if m := named.FindStringSubmatchIndex(line); m != nil {
			a := address(line[m[2]:m[3]])
			if !a.IsNull() && (len(list) == 0 || a.Key() != list[len(list)-1].address.Key()) {
				if len(list) == maxRecipients {
					break
				}
				list, line = append(list, paragraph{address: a}), line[m[1]:]
			}
		}
		if len(list) > 0 {
			p := &list[len(list)-1]
			if line = strings.TrimSpace(line); line != "" && len(p.reason) < maxParagraph {
				p.reason += line[:min(len(line), maxParagraph)] + " "
			}
		}
	}
	return list
}
