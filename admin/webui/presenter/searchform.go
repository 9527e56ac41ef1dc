package presenter

import (
	"net/url"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/queue/summary"
)

// SearchForm shows a query as fields.
type SearchForm struct {
	Fields []SearchField
	// Rest holds the terms that have no field.
	Rest string
}

// SearchField is the field for one search key. It is a text field unless it has choices.
type SearchField struct {
	Key, Label, Hint, Value string
	Choices                 []Choice
}

// Choice is one option of a field.
type Choice struct{ Value, Name string }

// searchFields returns the empty fields. If there are applications, they are the only ones to choose from.
func searchFields(applications []string) []SearchField {
	states := []Choice{{"", "Any state"}, {"open", "In the queue"}}
	for _, s := range summary.States() {
		states = append(states, Choice{displayOf(s).is, displayOf(s).state.Label()})
	}
	app := SearchField{Key: "application", Label: "Application", Hint: "Name"}
	if len(applications) > 0 {
		app.Choices = []Choice{{"", "All of yours"}}
	}
	for _, name := range applications {
		app.Choices = append(app.Choices, Choice{name, name})
	}
	return []SearchField{
		{Key: "from", Label: "Sender", Hint: "Address or part"}, {Key: "to", Label: "Recipient", Hint: "Address or part"}, app,
		{
			Key: "is", Label: "State",
			Choices: append(states, Choice{"refused", "Rejected"}, Choice{"discarded", "Discarded"}, Choice{"suppressed", "Suppressed"}),
		},
		{
			Key: "since", Label: "Time",
			Choices: []Choice{{"", "Any time"}, {"15m", "Last 15 minutes"}, {"1h", "Last hour"}, {"1d", "Last 24 hours"}, {"7d", "Last 7 days"}},
		},
	}
}

// queryTerm matches one term of a query, including the spaces within quotation marks.
var queryTerm = lazyregexp.New(`(?:["“„«][^"“”»]*["“”»]|\S)+`)

// keyedTerm matches a term that has a key, and nameWords a name without a domain, such as "harbour foods".
var (
	keyedTerm = lazyregexp.New(`^-?[a-z-]+:`)
	nameWords = lazyregexp.New(`^[\pL\d'-]{2,}( +[\pL\d'-]+)+$`)
)

// verbatimPrefix starts a value of the Time field that holds whole terms, rather than the value of "since:".
const verbatimPrefix = "="

// takePeriod moves the words that give the period into the Time field f, and returns the others.
func (f *SearchField) takePeriod(typed, interpretation []string) []string {
	start, end := findPeriod(typed, interpretation)
	period := strings.Join(typed[start:end], " ")
	if period == "" || (end == start+1 && strings.HasPrefix(period, "since:")) {
		return typed
	}
	rest := slices.Concat(typed[:start], typed[end:])
	if len(rest) != len(slices.DeleteFunc(slices.Clone(interpretation), periodTerm.MatchString)) {
		f.Choices[0].Name = "As in the search" // other terms stand between the times
		return typed
	}
	f.Value = verbatimPrefix + period
	f.Choices = append(f.Choices, Choice{f.Value, period})
	return rest
}

// NewSearchForm returns the form for a query. The first term with a field's key fills that field.
func NewSearchForm(query string, interpretation, applications []string) SearchForm {
	fields := searchFields(applications)
	var rest []string
	terms := queryTerm.FindAllString(query, -1)
	terms = fields[len(fields)-1].takePeriod(terms, interpretation)
	for n, term := range terms {
		key, value, _ := strings.Cut(term, ":")
		value = strings.Trim(value, `"`)
		i := slices.IndexFunc(fields, func(f SearchField) bool { return f.Key == key && f.Value == "" })
		continues := key == "since" && n+1 < len(terms) && !keyedTerm.MatchString(terms[n+1]) // as in since:yesterday 14:00
		if i < 0 || continues || value == "" || Term(key, value) != term {                    // the field must give the same term back
			rest = append(rest, term)
			continue
		}
		f := &fields[i]
		f.Value = value
		if f.Choices != nil && !slices.ContainsFunc(f.Choices, func(c Choice) bool { return c.Value == value }) {
			f.Choices = append(f.Choices, Choice{value, term})
		}
	}
	return SearchForm{Fields: fields, Rest: strings.Join(rest, " ")}
}

// FormQuery returns the query that a submitted form stands for, or false if the parameters have none of its
// fields.
func FormQuery(parameters url.Values) (query string, submitted bool) {
	terms := []string{PastedQuery(strings.TrimSpace(parameters.Get("q")))}
	for _, f := range searchFields(nil) {
		submitted = submitted || parameters.Has(f.Key)
		value := strings.TrimSpace(parameters.Get(f.Key))
		if f.Key == "from" || f.Key == "to" {
			value = pastedAddress(value)
			if nameWords.MatchString(value) {
				value = strings.Join(strings.Fields(value), "-") // a partial match ignores punctuation
			}
		}
		if period, ok := strings.CutPrefix(value, verbatimPrefix); ok && f.Key == "since" {
			terms = append(terms, period)
		} else if value != "" {
			terms = append(terms, Term(f.Key, value))
		}
	}
	return strings.TrimSpace(strings.Join(terms, " ")), submitted
}
