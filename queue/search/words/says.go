package words

import (
	"strings"
	"time"
)

// meanings are what the kinds of terms say to people.
var meanings = map[Kind]string{
	Address: "sender or recipient ", Place: "domain, host or client ", HeaderID: "Message-ID ", ID: "id ", Text: "subject or reply with ",
	To: "recipient ", From: "sender ", Subject: "subject with ", Host: "host ", Reply: "reply with ", Client: "client ", Login: "login ", App: "app ", Tag: "tag ", Is: "",
}

// String says what the term was understood as, with times in the zone of its times.
func (t Term) String() string {
	var said string
	switch t.Kind {
	case Accepted:
		said = "accepted " + during(t.From, t.Until)
	case Text, Subject, Reply:
		said = meanings[t.Kind] + `"` + joined(t.Text) + `"`
	case From:
		said = meanings[From] + t.Text
		if t.Text == "<>" {
			said = "null sender"
		}
	default:
		said = meanings[t.Kind] + t.Text
	}
	if t.Not {
		return "not " + said
	}
	return said
}

// during is a range of times, as short as it can be said.
func during(from, until time.Time) string {
	const minute = "2006-01-02 15:04"
	switch {
	case until.IsZero():
		return "since " + from.Format(minute)
	case from.IsZero():
		return "before " + until.Format(minute)
	case until.Equal(from.AddDate(0, 0, 1)) && from.Equal(today(from)):
		return "on " + from.Format("2006-01-02")
	}
	end := until.Format(minute)
	if today(from).Equal(today(until)) {
		end = until.Format("15:04")
	}
	return "from " + from.Format(minute) + " to " + end
}

// Says is what the terms were understood as.
func (q Query) Says() []string {
	said := make([]string, 0, len(q.Terms))
	for _, t := range q.Terms {
		text := strings.TrimSpace(t.String())
		if t.Kind == Accepted && q.OnlyRefused() {
			text = strings.Replace(text, "accepted ", "", 1)
		}
		said = append(said, text)
	}
	return said
}
