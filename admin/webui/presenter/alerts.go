package presenter

import (
	"cmp"
	"strings"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/internal/lazyregexp"
)

// This file puts alerts, which are worded for administrators at a shell, into the words of the web UI.

// clusterURL is the page of an issue that no other page explains.
const clusterURL = "/cluster"

// causeIssue presents the problems that have one cause. Its details keep what the rewording leaves out.
func causeIssue(c Clock, s *api.Status, cause *alert.Cause) Issue {
	a := &cause.Alert
	advice, link := adviceFor(a)
	issue := Issue{Class: "deferred", Advice: NewLine(c.Localize(advice)), Link: NewLine(link), Text: NewLine(" (", c.Since(a.Since.Time))}
	if a.Critical || a.Name == NodeDownAlert || isQuotaAlert(a) {
		issue.Class = "failed"
	}
	summary, quotesReply := strings.CutSuffix(a.Summary, a.Reply)
	title := plainWords(c.Localize(summary))
	if quotesReply { // a reply is not localized
		title += withoutCodes(a.Reply)
	}
	switch leaderless := s.CountLeaderless(); {
	case cause.QuorumLoss && leaderless == len(s.Shards):
		title = "The cluster has lost its quorum: it needs more than half of its nodes"
	case cause.QuorumLoss && leaderless > 0:
		title = "Part of the queue has lost its quorum: it needs more than half of its nodes"
	case a.Node != "" && a.Name != NodeDownAlert && len(s.Nodes) > 1:
		issue.Text = NewLine(issue.Text, ", reported by ", strings.ReplaceAll(a.Node, " ", ", "))
	}
	issue.Title = NewLine(DiagnosticText(siteKeyPattern.ReplaceAllString(title, "$1")))
	if a.Unconfirmed {
		issue.Text = NewLine(issue.Text, ", currently unconfirmed")
	}
	issue.Text = NewLine(issue.Text, ").")
	if !strings.Contains(a.Summary, a.Reply) {
		issue.Text = NewLine(issue.Text, " ")
		issue.addReply(a.Reply)
	}
	if len(cause.All) > 1 || title != c.Localize(a.Summary) {
		issue.Details = append(issue.Details, listProblems(c, cause.All)...)
	}
	if advice != a.Action {
		issue.Details = append(issue.Details, NewLine(c.Localize(a.Action)))
	}
	return issue
}

// listProblems returns a line for each problem as it was reported.
func listProblems(c Clock, problems []api.Alert) (lines []Line) {
	for _, a := range alert.Group(problems) {
		line := NewLine(DiagnosticText(a.Summary), " (", c.Since(a.Since.Time))
		if a.Node != "" {
			line = NewLine(line, ", reported by ", strings.ReplaceAll(a.Node, " ", ", "))
		}
		lines = append(lines, NewLine(line, ")"))
	}
	return lines
}

// addReply adds the last reply or error to the text. The codes of a reply go into the details.
func (t *Issue) addReply(reply string) {
	switch {
	case replyCodePattern.MatchString(reply):
		t.Text = NewLine(t.Text, "Last reply: ", Quoted(withoutCodes(reply)))
		t.Details = append(t.Details, NewLine("The complete reply: ", Quoted(reply)))
	case reply != "":
		t.Text = NewLine(t.Text, "Last error: ", Quoted(reply))
	}
}

// withoutCodes returns a reply without its codes, or their meaning if it has nothing else.
func withoutCodes(reply string) string {
	if !replyCodePattern.MatchString(reply) {
		return reply
	}
	return cmp.Or(strings.TrimSpace(replyCodes.ReplaceAllString(reply+" ", "")), FailureReason("", reply))
}

// adviceFor returns the next step for an alert, and a link to the page where it can be taken. The advice names a
// command only if no page can do the same.
func adviceFor(a *api.Alert) (advice string, link Piece) {
	ofApplication := ""
	if a.Application != "" {
		ofApplication = Term("application", a.Application) + " "
	}
	rejections := TextLink(SearchURL(ofApplication+"is:refused"), "View rejected mail")
	destinations := TextLink("/sites", "View destinations")
	switch a.Name {
	case "QuorumtaDeadLetters":
		return "This mail has failed, and its senders were not told. Fix the cause and resend it, or dismiss mail for wrong addresses.",
			TextLink(DeadLettersURL(strings.TrimSpace(ofApplication)), "View dead letters")
	case "QuorumtaDeadLettersEvicted":
		return plainWords(a.Action), TextLink(DeadLettersURL(""), "View dead letters")
	case "QuorumtaMailIsOld", "QuorumtaMailBlocked", "QuorumtaJournalRefused":
		return "Each message shows why it waits. Fix the cause and retry it, or reroute or bounce it.",
			TextLink(SearchURL(ofApplication+"is:deferred"), "View messages")
	case "QuorumtaMessageQuarantined":
		return "Check why those nodes exited, and release the message once the cause is fixed.", TextLink(SearchURL("is:held"), "View messages")
	case "QuorumtaMailDoesNotMove":
		return "If no destination is failing, mail is arriving faster than it can be delivered: check the delivery limits and the load.", destinations
	case "QuorumtaSuspensionForgotten":
		return "Resume the mail, or give the suspension an end before the mail expires.", destinations
	case "QuorumtaApplicationOverQuota":
		return "If the volume is legitimate, raise the quota in the configuration. If not, its password or key may have been stolen.", rejections
	case "QuorumtaApplicationCannotLogIn":
		return "Give the application its current password or API key, or restore its account.", TextLink(SearchURL("is:refused"), "View rejected mail")
	case "QuorumtaApplicationSilent":
		return "Check that it is running, can reach the relay and is not being rejected. If it has been retired, remove it from expect_mail.", rejections
	case "QuorumtaCredentialExpiring":
		return "Add a new credential, give its secret to the application, and then revoke the old one.", TextLink(AppURL(a.Application), "View application")
	case "QuorumtaMailFails":
		if strings.HasPrefix(a.ID, "QuorumtaMailFails/submission/") {
			return "Repair the service or correct the rule that rejects this mail. The clients must then send it again.", rejections
		}
		if strings.HasPrefix(a.Action, alert.BouncesAdvice) {
			return "This mail bounces. Fix the cause that the reply names, and then resend it. Meanwhile, a suspension keeps further mail queued.",
				TextLink(SearchURL(ofApplication+"is:failed"), "View messages")
		}
		return deferralAdviceOf(a), TextLink(SearchURL(ofApplication+"is:deferred"), "View messages")
	}
	if a.IsAboutSite() {
		return deferralAdviceOf(a), destinations
	}
	return plainWords(a.Action), TextLink(clusterURL, "View cluster")
}

// deferralAdviceOf returns the advice of an alert about deferred mail, or general advice if it relies on commands.
func deferralAdviceOf(a *api.Alert) string {
	if advice := plainWords(a.Action); !strings.Contains(advice, "quorumta queue") && !strings.Contains(advice, "quorumta site") {
		return advice
	}
	return deferralAdvice("", a.Reply)
}

// shardPattern matches the word "shard" and its number, but not a name that contains the word.
var shardPattern = lazyregexp.New(`(^| )([Ss])hard(s?)(?: \d+)?((?:'s|[.,:;])?(?: |$))`)

// webWording replaces reply codes, and the commands for which the web UI has a button.
var webWording = strings.NewReplacer(" (4xx)", "", "run quorumta queue retry --all", "retry it")

// plainWords rewords a node's sentence for readers who know neither shards nor reply codes.
func plainWords(text string) string {
	return shardPattern.ReplaceAllStringFunc(webWording.Replace(text), func(match string) string {
		m := shardPattern.FindStringSubmatch(match)
		part := map[string]string{"S": "Part", "s": "part"}[m[2]]
		return m[1] + part + m[3] + " of the queue" + m[4]
	})
}

// siteKeyPattern matches the transport and TLS policy after the port in a destination key.
var siteKeyPattern = lazyregexp.New(`(:\d+) \S+ (?:off|try|require|verify)(?: dane)?\b`)
