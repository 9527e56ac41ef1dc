package syntax

import (
	"strings"
	"time"
)

// kindDescriptions holds the display prefix of each kind of term.
var kindDescriptions = map[Kind]string{
	Address: "sender or recipient ", DomainOrHost: "domain, host or client ", HeaderID: "Message-ID ", ID: "id ", Text: "subject or reply with ",
	To: "recipient ", From: "sender ", Subject: "subject with ", Host: "host ", Reply: "reply with ",
	Client: "client ", Login: "login ", App: "API key ", Tag: "tag ", Is: "",
	Application: "application ", NextHop: "waiting for next hop ",
}

// String describes how the term was interpreted. Times are shown in their own location.
func (t Term) String() string {
	var description string
	switch t.Kind {
	case Accepted:
		description = "accepted " + formatRange(t.From, t.Until)
	case Text, Subject, Reply:
		description = kindDescriptions[t.Kind] + `"` + displayForm(t.Text) + `"`
		if t.Word != "" {
			description = "local-part, login, " + description
		}
	case From:
		description = kindDescriptions[From] + t.Text
		if t.Text == "<>" {
			description = "null sender"
		}
	default:
		description = kindDescriptions[t.Kind] + t.Text
	}
	if t.Negated {
		return "not " + description
	}
	return description
}

// formatRange describes a time range as briefly as possible.
func formatRange(from, until time.Time) string {
	const minute = "2006-01-02 15:04"
	switch {
	case until.IsZero():
		return "since " + from.Format(minute)
	case from.IsZero():
		return "before " + until.Format(minute)
	case until.Equal(from.AddDate(0, 0, 1)) && from.Equal(startOfDay(from)):
		return "on " + from.Format("2006-01-02")
	}
	end := until.Format(minute)
	if startOfDay(from).Equal(startOfDay(until)) {
		end = until.Format("15:04")
	}
	return "from " + from.Format(minute) + " to " + end
}

// Describe returns a description of how each term was interpreted.
func (q Query) Describe() []string {
	description := make([]string, 0, len(q.Terms))
	for _, t := range q.Terms {
		text := strings.TrimSpace(t.String())
		if t.Kind == Accepted && q.OnlyRejected() {
			text = strings.Replace(text, "accepted ", "", 1)
		}
		description = append(description, text)
	}
	return description
}
