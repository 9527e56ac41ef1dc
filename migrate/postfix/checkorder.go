package postfix

import (
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// generatedHeaders lists the headers that a submission gets if it lacks them.
var generatedHeaders = []string{"from:", "date:", "message-id:"}

// reportCompletedHeaders reports the entries of header_checks whose result can differ because a node completes a
// submission before it applies them. Postfix does so afterward.
func (c *conversion) reportCompletedHeaders(rows []headerCheck) {
	const reason = "converted, but in mail from local programs and clients it also sees a generated From, Date or Message-ID, " +
		"and addresses with myorigin appended, whereas Postfix tests the header as it was submitted; check the pattern"
	users := []string{"root", "www-data"}
	for _, a := range migrate.Accounts() {
		users = append(users, a.Name)
	}
	for _, h := range rows {
		if h.action == "REJECT" {
			c.result.ReportGeneral(c.Main, "sendmail command", "if a content rule rejects its message, it exits with status 69, whereas Postfix sends a bounce")
		}
		if slices.Contains([]string{"WARN", "INFO", "DUNNO", "OK"}, h.action) || h.removesGeneratedHeader() {
			continue
		}
		if !h.dependsOnCompletion(users, c.main.value("myorigin")) {
			continue
		}
		switch {
		case h.editsHeader():
			c.reportCheck(h, migrate.Changed, reason)
		case h.endsMessage() || h.action == "HOLD":
			c.reportCheck(h, migrate.Stricter, reason)
		case h.action == "REDIRECT" || h.action == "BCC":
			c.reportCheck(h, migrate.Rerouted, reason)
		}
	}
}

// removesGeneratedHeader reports whether the entry removes one of generatedHeaders.
func (h headerCheck) removesGeneratedHeader() bool {
	return editActions[h.action] == "remove" && slices.Contains(generatedHeaders, strings.TrimSuffix(h.header, ":")+":")
}

// dependsOnCompletion reports whether the entry names or matches a generated header, or distinguishes the name of
// one of the users from that name with origin appended.
func (h headerCheck) dependsOnCompletion(users []string, origin string) bool {
	if h.header != "" && slices.ContainsFunc(generatedHeaders, h.mayMatch) {
		return true
	}
	matches := h.matcher()
	if matches("Date: Thu, 1 Jan 2026 00:00:00 +0000") || matches("Message-ID: <a1@"+origin+">") {
		return true
	}
	return slices.ContainsFunc(users, func(user string) bool {
		address := user + "@" + origin
		return matches("From: "+address) || matches("From: "+user+" <"+address+">") ||
			slices.ContainsFunc([]string{"From: ", "To: ", "Cc: ", "Reply-To: "}, func(name string) bool {
				return matches(name+user) != matches(name+address) || matches(name+user+" (Cron Daemon)") != matches(name+address+" (Cron Daemon)")
			})
	})
}

// addressHeader matches the start of the headers whose addresses are rewritten.
var addressHeader = lazyregexp.New(`(?i)^((resent-)?(from|sender|reply-to|to|b?cc)|(errors|disposition-notification|return-receipt|mail-followup|apparently)-to|return-path)\s*:`)

// reportRewrittenPrepends reports the entries of smtp_header_checks that add a header which Postfix exempts from
// smtp_generic_maps.
func (c *conversion) reportRewrittenPrepends(rows []headerCheck) {
	for _, h := range rows {
		if h.action == "PREPEND" && addressHeader.MatchString(h.text) && c.serviceParameters("smtp").value("smtp_generic_maps") != "" {
			c.reportCheck(h, migrate.Changed, "converted, but smtp_generic_maps also rewrites the new header, which Postfix leaves unchanged; to prevent that, remove it from rewrites[].in")
		}
	}
}

// unsignedHeader matches the start of the names of headers that DKIM signers usually omit.
var unsignedHeader = lazyregexp.New(`^(received|x-|user-agent|authentication-results)`)

// milterHeaders lists the starts of the names of headers that common milters add.
var milterHeaders = []string{"authentication-results:", "x-spam", "x-virus-", "x-rspamd-"}

// reportLateEdits reports the entries of header_checks whose result differs because a node edits headers later
// than Postfix does.
func (c *conversion) reportLateEdits(rows []headerCheck) {
	for _, h := range rows {
		if !h.editsHeader() {
			continue
		}
		switch {
		case h.removesGeneratedHeader():
			c.reportCheck(h, migrate.Changed, "the header is removed, but no new one is added, as Postfix does for local clients")
		case strings.Contains(strings.ToLower(h.expr), "content-") && !h.skipsMIME():
			c.reportCheck(h, migrate.Changed, "only the main header is changed, not the headers of MIME parts")
		case len(c.result.Filters) > 0 && h.action != "PREPEND" && h.header != "" && slices.ContainsFunc(milterHeaders, h.mayMatch):
			c.reportCheck(h, migrate.Changed, "the entry also applies to the headers that milters add, which Postfix exempts")
		case len(c.result.Filters) > 0 && h.action != "PREPEND" && !unsignedHeader.MatchString(h.header):
			c.reportCheck(h, migrate.Changed, "the header is changed"+afterMilters)
		}
	}
}
