package presenter

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"

	"quorumta/internal/lazyregexp"
)

// statePhrase holds the words around "messages" that describe a state, as in "3 failed messages" or "3 messages in
// doubt".
type statePhrase struct{ before, after string }

// phraseOf returns the wording of a value of "is:", or false if it has none.
func phraseOf(is string) (statePhrase, bool) {
	for _, display := range stateDisplays {
		if display.is == is && is != "" {
			return display.phrase, true
		}
	}
	phrase, ok := map[string]statePhrase{"open": {"", " in the queue"}, "ended": {"completed ", ""}}[is]
	return phrase, ok
}

// prepositions maps search keys to their wording in a headline. Keys with no wording are shown elsewhere on
// the page.
var prepositions = map[string]string{
	"to": " to ", "from": " from ", "login": " from user ", "api-key": " from API key ", "app": " from application ", "since": "", "until": "",
}

var clockPattern = lazyregexp.New(`^\d{1,2}:\d\d$`)

// describeSearch returns the headline wording of a query: the kind of messages and a phrase for the other
// terms. Terms that it cannot word are quoted as typed.
func describeSearch(query string) (kind statePhrase, subject Line) {
	if strings.Contains(query, `"`) {
		return kind, NewLine(" matching ", Untrusted(query))
	}
	var rest []string
	for word := range strings.FieldsSeq(query) {
		key, value, _ := strings.Cut(word, ":")
		preposition, hasWording := prepositions[key]
		switch phrase, known := phraseOf(value); {
		case key == "is" && known && kind == statePhrase{}:
			kind = phrase
		case word == withoutGenerated: // the figures that link here do not mention it either
		case slices.Contains(withoutRecords, word): // messages are neither
		case clockPattern.MatchString(word) && !slices.ContainsFunc(rest, func(w string) bool { return strings.EqualFold(w, "around") }):
			subject = NewLine(subject, " around ", word)
		case !hasWording || value == "":
			rest = append(rest, word)
		case preposition != "":
			subject = NewLine(subject, preposition, Untrusted(value))
		}
	}
	if len(rest) > 0 {
		subject = NewLine(" matching ", Untrusted(strings.Join(rest, " ")), subject)
	}
	return kind, subject
}

// DescribeQuery returns a phrase for the messages that a query matches, such as "the held messages to example.com".
func DescribeQuery(query string) Line {
	k, subject := describeSearch(query)
	return NewLine("the ", k.before, "messages", k.after, subject)
}

// countPhrase is like DescribeQuery, but with the count n, as in "3 held messages".
func countPhrase(n uint64, query string) Line {
	k, subject := describeSearch(query)
	number := FormatCount(n)
	noun := "messages"
	switch n {
	case 0:
		number = "No"
		noun = "messages"
	case 1:
		noun = "message"
	}
	return NewLine(number, " ", k.before, noun, k.after, subject)
}

// interpretedTime matches a time in the interpretation of a query. The end of a range omits the date of its start.
var interpretedTime = lazyregexp.New(`(\d{4}-\d\d-\d\d )?(\d\d:\d\d)`)

// describeInterpretation says how a query was interpreted, including partial matches, with its times in the form of Clock.At.
func describeInterpretation(c Clock, interpretation []string) Line {
	var terms []string
	words := -1 // the index of the term that lists the words that may match any field
	for _, term := range interpretation {
		text, isText := strings.CutPrefix(strings.TrimPrefix(term, "local-part, login, "), "subject or reply with ")
		if isText && len(text) > len(`"a"`) && strings.ContainsFunc(text, unicode.IsLetter) { // see syntax.Term.MayBePartial
			if words >= 0 {
				terms[words] += " and " + text
				continue
			}
			words = len(terms)
			term = "address, domain, login, application, client, subject or reply with " + text
		}
		before, after, _ := strings.Cut(" "+term, " on ")
		if day, err := time.ParseInLocation("2006-01-02 15", after+" 12", c.Zone); err == nil { // some days have no midnight
			term = strings.TrimSpace(before + " on " + c.date(day))
		}
		date := ""
		terms = append(terms, interpretedTime.ReplaceAllStringFunc(term, func(found string) string {
			m := interpretedTime.FindStringSubmatch(found)
			date = cmp.Or(m[1], date)
			t, err := time.ParseInLocation("2006-01-02 15:04", date+m[2], c.Zone)
			if err != nil {
				return found
			}
			return c.At(t)
		}))
	}
	return NewLine("Searched for: ", Untrusted(strings.Join(terms, "; ")))
}

// periodTerm matches the interpretation of a term that gives a time.
var periodTerm = lazyregexp.New(`^(not )?(accepted )?(since|before|on|from) \d{4}-`)

// findPeriod returns the range of words in typed that specify the search's period, or an empty range. interpretation has
// the parsed terms. A time can take several words, but every other term takes one, which locates both ends.
func findPeriod(typed, interpretation []string) (start, end int) {
	start = slices.IndexFunc(interpretation, periodTerm.MatchString)
	for i, term := range interpretation {
		if periodTerm.MatchString(term) {
			end = len(typed) - len(interpretation[i+1:])
		}
	}
	if start < 0 || end <= start {
		return 0, 0
	}
	return start, end
}
