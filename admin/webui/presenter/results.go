package presenter

import (
	"slices"
	"strings"

	"quorumta/admin/api"
	"quorumta/queue/summary"
)

// queueQuery is the query of the queue's page.
const queueQuery = "is:open"

// withoutRecords holds the terms that leave rejections and discards out of a search.
var withoutRecords = []string{"-is:refused", "-is:discarded"}

// headline counts the results of each source.
func (r *SearchResults) headline() Line {
	switch {
	case r.Query == "" && r.At.Cursor != "":
		return NewLine("Older mail")
	case r.Query == "" && !r.IsEmpty():
		return NewLine("Latest mail")
	}
	rejections := 0
	for i := range r.Records.Rejections {
		rejections += r.Records.Rejections[i].Count
	}
	partial := r.describeCount(len(r.Partial.Messages), "partial match", "partial matches", r.Partial.Cursor != "")
	records := slices.Concat(
		r.describeCount(len(r.Records.Discards), "discard", "discards", r.Records.MoreDiscards),
		r.describeCount(rejections, "rejection", "rejections", r.Records.Cursor != ""),
	)
	others := joinList(maxShownNames, slices.Concat(partial, records))
	messages := countPhrase(uint64(r.Total), r.Query)
	soFar := ""
	if r.Exact.Cursor != "" || len(r.Exact.Missing) > 0 || (r.Exact.OnlyRejected && len(r.Records.Missing) > 0) {
		soFar = " so far"
	}
	switch {
	case r.Total > 0 && !r.IsTotalKnown:
		messages = NewLine("At least ", messages)
	case r.Total > 0:
	case len(partial) > 0:
		return NewLine(upperFirst(others), " for ", Untrusted(r.Query))
	case len(records) > 0 && r.Exact.OnlyRejected:
		return upperFirst(others)
	case len(records) > 0:
		return NewLine(messages, soFar, ", but ", others)
	case r.Exact.OnlyDiscarded:
		return NewLine("No discarded mail", soFar)
	case r.Exact.OnlyRejected:
		return NewLine("No rejections", soFar)
	default:
		return NewLine(messages, soFar)
	}
	if len(others) > 0 {
		return NewLine(messages, r.describeRecipients(), ", plus ", others)
	}
	return NewLine(messages, r.describeRecipients())
}

// describeCount returns a piece such as "at least 100 older rejections" for the n results of a source, or none if n is 0.
func (r *SearchResults) describeCount(n int, one, plural string, hasMore bool) []Piece {
	if n == 0 {
		return nil
	}
	age := ""
	if r.At != (Position{}) {
		age = "older "
	}
	text := Plural(uint64(n), age+one, age+plural)
	if hasMore {
		text = "at least " + text
	}
	return []Piece{{Text: text}}
}

// describeRecipients returns the number of matching recipients, which many figures count, if it is known and differs
// from that of the messages.
func (r *SearchResults) describeRecipients() string {
	recipients := 0
	for i := range r.Exact.Messages {
		recipients += r.Exact.Messages[i].Matched
	}
	if r.Total > len(r.Exact.Messages) || recipients <= r.Total {
		return ""
	}
	return " (" + FormatCount(uint64(recipients)) + " recipients)"
}

// upperFirst capitalizes the first letter of l in place. It must start with our own text.
func upperFirst(l Line) Line {
	l[0].Text = strings.ToUpper(l[0].Text[:1]) + l[0].Text[1:]
	return l
}

// gaps returns the distinct reasons why results may be missing.
func (r *SearchResults) gaps() []string {
	all := slices.Concat(r.Exact.Missing, r.Partial.Missing, r.Records.Missing)
	if note := r.Records.SamplingNote(); note != "" {
		all = append(all, note)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// describeScope says which fields and which period were searched.
func (r *SearchResults) describeScope(c Clock) (l Line) {
	switch {
	case r.Query == queueQuery:
		return NewLine("The queue has the mail that was accepted and is not delivered yet.")
	case r.Exact.OnlyRejected && r.Records.Since != nil:
		return NewLine("These records have been retained ", c.Since(r.Records.Since.Time), ".")
	case r.Exact.OnlyRejected && r.IsEmpty() && len(r.Records.Missing) == 0:
		return NewLine("Either this search cannot match such records, or none are retained. The keep.refused setting controls their retention.")
	case len(r.Exact.Interpretation) > 0:
		l = NewLine("Display names, message bodies and attachments are not searched; subjects and replies match only whole words. ")
	}
	if len(r.Partial.Messages) > 0 {
		l = NewLine("A partial match has your text only inside a longer name, and is not exported. ", l)
	}
	if since := r.Exact.Since; since != nil && !since.IsZero() {
		l = NewLine(l, "The history goes back to ", c.date(since.Time), "; messages completed before then are no longer retained.")
	}
	return l
}

// filters returns the links that narrow the results by state. They have counts if the page has all results.
func (r *SearchResults) filters(isWhole bool) []Filter {
	if r.Query == "" {
		return []Filter{
			{Name: "Failed in the last 24 hours", To: SearchURL("is:failed since:1d")}, {Name: "Rejected", To: SearchURL("is:refused")},
			{Name: "Discarded", To: SearchURL("is:discarded")}, {Name: "Dropped", To: SearchURL("is:dropped")},
		}
	}
	var others, states []string
	for word := range strings.FieldsSeq(r.Query) {
		if strings.HasPrefix(word, "is:") || slices.Contains(withoutRecords, word) {
			states = append(states, word)
		} else {
			others = append(others, word)
		}
	}
	current := strings.Join(states, " ")
	choices := queueChoices()
	if !slices.ContainsFunc(choices, func(c Choice) bool { return c.Value == current }) {
		choices = r.stateChoices(isWhole && current == "")
	}
	if len(choices) < 2 && current == "" {
		return nil
	}
	var list []Filter
	for _, c := range append([]Choice{{"", "All mail"}}, choices...) {
		query := strings.TrimSpace(strings.Join(others, " ") + " " + c.Value)
		list = append(list, Filter{Name: c.Name, To: SearchURL(query), Current: c.Value == current})
	}
	return list
}

// queueChoices returns the terms for the whole queue and for each of its states.
func queueChoices() []Choice {
	choices := []Choice{{queueQuery, "Whole queue"}}
	for _, s := range summary.States() {
		if s.IsQueued() {
			choices = append(choices, Choice{"is:" + displayOf(s).is, displayOf(s).state.Label()})
		}
	}
	return choices
}

// stateChoices returns the terms for the states that the results have, optionally with the number that each would leave.
func (r *SearchResults) stateChoices(withCounts bool) (choices []Choice) {
	add := func(terms, label string, n int) {
		if withCounts {
			label += " " + FormatCount(uint64(n))
		}
		if n > 0 {
			choices = append(choices, Choice{terms, label})
		}
	}
	messages := slices.Concat(r.Exact.Messages, r.Partial.Messages)
	if len(r.Records.All()) > 0 {
		add(strings.Join(withoutRecords, " "), stateAccepted.Label(), len(messages))
	}
	for _, s := range summary.States() {
		if !slices.ContainsFunc(messages, func(m api.Found) bool { return m.State == s }) {
			continue
		}
		n := 0
		for i := range messages {
			if messages[i].State == s || slices.Contains(messages[i].States, s) { // an older leader reports only State
				n++
			}
		}
		add("is:"+displayOf(s).is, displayOf(s).state.Label(), n)
	}
	add("is:discarded", stateDiscarded.Label(), len(r.Records.Discards))
	add("is:refused", stateRejected.Label(), len(r.Records.Rejections))
	return choices
}
