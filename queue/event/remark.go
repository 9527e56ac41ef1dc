package event

import (
	"strings"

	"quorumta/mail"
)

// Our remarks on a server's reply. Before format version 15 they were stored in the reply's text, from which
// SplitRemark recovers them, so they must not change.
const (
	// RemarkRejectsOthers means that the next hop gives the same reply for other mail.
	RemarkRejectsOthers = "the next hop is rejecting other recipients too"
	// RemarkNotTried means that only the reply's codes are known, from other mail.
	RemarkNotTried = "not tried, because the next hop has just given this reply for other mail"
	// RemarkLogin is followed by the name whose login has failed.
	RemarkLogin = "login as "
	// RemarkNewToken means that a second login has failed too, and RemarkNoNewToken precedes the reason that there was none.
	RemarkNewToken   = "with a new OAuth token"
	RemarkNoNewToken = "no new OAuth token: "
)

// remarkSeparator separates the remark on a login from the following one.
const remarkSeparator = "; "

// Quote returns the server's own words and our remark on them, for an event of any format version.
func (a *Attempt) Quote() (reply mail.Reply, remark string) {
	if a.Remark != "" {
		return a.Reply, a.Remark
	}
	return SplitRemark(a.Reply)
}

// SplitRemark separates our remarks from the text of a server's reply. A reply without a code is ours, and stays whole.
func SplitRemark(r mail.Reply) (reply mail.Reply, remark string) {
	if r.Code == 0 {
		return r, ""
	}
	if r.Text == RemarkNotTried {
		r.Text = ""
		return r, RemarkNotTried
	}
	var remarks []string
	if login, words, ok := strings.Cut(r.Text, ": "); ok && strings.HasPrefix(login, RemarkLogin) {
		remarks = append(remarks, login)
		r.Text = words
	}
	for _, start := range [...]string{" (" + RemarkNoNewToken, " (" + RemarkNewToken + ")", " (" + RemarkRejectsOthers + ")"} {
		if i := strings.Index(r.Text, start); i >= 0 && strings.HasSuffix(r.Text, ")") {
			remarks = append(remarks, r.Text[i+len(" ("):len(r.Text)-len(")")])
			r.Text = r.Text[:i]
			break
		}
	}
	return r, strings.Join(remarks, remarkSeparator)
}

// JoinRemark is the inverse of SplitRemark.
func JoinRemark(r mail.Reply, remark string) mail.Reply {
	if strings.HasPrefix(remark, RemarkLogin) {
		var login string
		login, remark, _ = strings.Cut(remark, remarkSeparator)
		r.Text = login + ": " + r.Text
	}
	switch remark {
	case "":
	case RemarkNotTried:
		r.Text = remark
	default:
		r.Text += " (" + remark + ")"
	}
	return r
}
