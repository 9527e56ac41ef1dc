package feedback

import (
	"cmp"
	"iter"
	"strconv"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/mail"
)

// fields iterates over the header fields in LF-terminated text, yielding lowercase names and unfolded values.
// An empty line yields an empty name.
func fields(text string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for text != "" {
			end := lineEnd(text, 0)
			for end > 1 && end < len(text) && (text[end] == ' ' || text[end] == '\t') {
				end = lineEnd(text, end)
			}
			name, value, _ := strings.Cut(text[:end], ":")
			text = text[end:]
			if !yield(strings.ToLower(strings.TrimSpace(name)), strings.TrimSpace(strings.ReplaceAll(value, "\n", " "))) {
				return
			}
		}
	}
}

// lineEnd returns the offset of the start of the next line, or len(text).
func lineEnd(text string, from int) int {
	if n := strings.IndexByte(text[from:], '\n'); n >= 0 {
		return from + n + 1
	}
	return len(text)
}

// parseDSN parses the status part of a DSN (RFC 3464, section 2). text is the human-readable part. It returns
// nil if no recipient failed.
func parseDSN(status, text string) *Report {
	report := &Report{}
	reasons := map[string]string{}
	for _, p := range splitParagraphs(text) {
		reasons[p.address.Key()] = p.reason
	}
	group := map[string]string{}
	flush := func() {
		if r, ok := parseFailure(group, reasons); ok && len(report.Recipients) < maxRecipients {
			report.Recipients = append(report.Recipients, r)
		}
		clear(group)
	}
	for name, value := range fields(status) {
		switch name {
		case "":
			flush()
		case "reporting-mta":
			report.Reporter = stripType(value)
		case "final-recipient", "original-recipient", "action", "status", "diagnostic-code":
			if _, repeated := group[name]; repeated { // the blank line between two recipients is missing
				flush()
			}
			group[name] = value
		}
	}
	flush()
	if len(report.Recipients) == 0 {
		return nil
	}
	return report
}

// parseFailure parses the DSN fields of one recipient and reports whether delivery failed. reasons holds the
// human-readable explanations by address.
func parseFailure(fields, reasons map[string]string) (Recipient, bool) {
	original := parseAddress(fields["original-recipient"])
	r := Recipient{Address: cmp.Or(parseAddress(fields["final-recipient"]), original), Original: original}
	if r.Address.IsNull() || !strings.HasPrefix(strings.ToLower(fields["action"]), "fail") {
		return r, false
	}
	diagnostic := fields["diagnostic-code"]
	status := fields["status"]
	// As in parseReply, a 5.1.x status is not trusted if the server's own reply is available.
	if kind, reply, _ := strings.Cut(diagnostic, ";"); strings.EqualFold(strings.TrimSpace(kind), "smtp") &&
		strings.TrimSpace(reply) != "" && strings.HasPrefix(status, "5.1.") {
		status = "" // a reply is quoted, even if it lacks a code
	}
	r.Reply = parseReply(cmp.Or(stripType(diagnostic), reasons[r.Address.Key()]), status)
	return r, true
}

// stripType removes a type prefix such as "dns;" or "smtp;" from a value.
func stripType(value string) string {
	if kind, rest, ok := strings.Cut(value, ";"); ok && !strings.Contains(strings.TrimSpace(kind), " ") {
		return strings.TrimSpace(rest)
	}
	return value
}

var (
	// replyCode matches the start of a quoted reply. enhancedCode matches a status code (RFC 3463) that is not
	// part of an IP address.
	replyCode    = lazyregexp.New(`(?:^|[:(]\s*|(?:<<<|said|replied|responded|error) )([45][0-9][0-9])[ -]+(?:#?[45]\.[0-9]{1,3}\.[0-9]{1,3}\s+)?`)
	enhancedCode = lazyregexp.New(`(?:^|[\s(#-])([45]\.[0-9]{1,3}\.[0-9]{1,3})(?:$|[\s):,;])`)
	// noMailboxPattern matches the ways in which servers without status codes express 5.1.1.
	noMailboxPattern = lazyregexp.New(`(?i)user unknown|unknown user|no such (?:user|mailbox|recipient)|no mailbox here|unrouteable address|(?:mailbox|user|account) (?:does not|doesn't) exist`)
)

// parseReply extracts an SMTP reply from a failure reason and an optional Status field. If the reason quotes a
// reply, nothing else is used: Sendmail and some gateways report any 550 reply to RCPT as 5.1.1, "User unknown".
func parseReply(reason, status string) mail.Reply {
	reason = sanitize(reason, maxParagraph)
	r := mail.Reply{Text: reason}
	if m := replyCode.FindStringSubmatchIndex(reason); m != nil {
		r.Code, _ = strconv.Atoi(reason[m[2]:m[3]])
		r.Text = reason[m[1]:]
		status = ""
		reason = reason[m[2]:]
	}
	// Exim writes the status 5.0.0 for all failures.
	for _, text := range []string{status, reason} {
		if m := enhancedCode.FindStringSubmatch(text); m != nil && (r.Enhanced == "" || r.Enhanced == "5.0.0") {
			r.Enhanced = m[1]
		}
	}
	if (r.Enhanced == "" || r.Enhanced == "5.0.0") && r.Code/100 != 4 && noMailboxPattern.MatchString(reason) {
		r.Enhanced = "5.1.1"
	}
	r.Text = sanitize(r.Text, maxReason)
	return r
}

// parseComplaint parses a feedback report (RFC 5965, section 3). header belongs to the reported message. It
// returns nil if the feedback type is not a complaint.
func parseComplaint(feedback, header string) *Report {
	report := &Report{}
	add := func(text string) {
		// RFC 6590: a provider may hide the local-part.
		a := parseAddress(text)
		if !a.IsNull() && !strings.Contains(strings.ToLower(text), "redacted") && len(report.Recipients) < maxRecipients {
			report.Recipients = append(report.Recipients, Recipient{Address: a})
		}
	}
	for name, value := range fields(feedback) {
		switch name {
		case "feedback-type":
			report.Complaint = strings.ToLower(value)
		case "user-agent":
			report.Reporter = value
		case "original-rcpt-to", "removal-recipient":
			add(value)
		}
	}
	for name, value := range fields(header) {
		if name == "x-hmxmroriginalrecipient" && len(report.Recipients) == 0 { // where Microsoft names the recipient
			add(value)
		}
	}
	switch report.Complaint {
	case "abuse", "fraud", "virus", "other", "opt-out":
		return report
	}
	return nil // not-spam (RFC 6430) and auth-failure (RFC 6591) are not complaints
}
