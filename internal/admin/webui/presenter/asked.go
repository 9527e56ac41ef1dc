package presenter

import (
	"regexp"
	"strings"
)

// kind is how a headline has messages in some state: "3 failed messages", "3 messages in doubt".
type kind struct{ before, after string }

// kinds are those by the state in a search.
var kinds = map[string]kind{
	"open": {"", " in the queue"}, "ended": {"completed ", ""}, "due": {"", " due now"}, "sending": {"", " being sent"}, "deferred": {"deferred ", ""},
	"in-doubt": {"", " in doubt"}, "held": {"held ", ""}, "delivered": {"delivered ", ""}, "failed": {"failed ", ""}, "expired": {"expired ", ""},
	"bounced": {"bounced ", ""}, "removed": {"removed ", ""},
}

// prepositions are how keys of a search stand in a sentence. Those without a word are told elsewhere
// on the page.
var prepositions = map[string]string{"to": " to ", "from": " from ", "login": " from user ", "app": " from application ", "since": "", "until": ""}

var clock = regexp.MustCompile(`^\d{1,2}:\d\d$`)

// describeSearch is a search as a headline has it: which kind of messages, and about what. What is not plain
// stays as it was typed.
func describeSearch(query string) (k kind, about Line) {
	if strings.Contains(query, `"`) {
		return k, Of(" matching ", Named(query))
	}
	var rest []string
	for _, word := range strings.Fields(query) {
		key, value, _ := strings.Cut(word, ":")
		before, plain := prepositions[key]
		switch one, known := kinds[value]; {
		case key == "is" && known && k == kind{}:
			k = one
		case clock.MatchString(word):
			about = Of(about, " around ", word)
		case !plain || value == "":
			rest = append(rest, word)
		case before != "":
			about = Of(about, before, Named(value))
		}
	}
	if len(rest) > 0 {
		about = Of(" matching ", Named(strings.Join(rest, " ")), about)
	}
	return k, about
}

// Those names the messages that a search is about.
func Those(query string) Line {
	k, about := describeSearch(query)
	return Of("the ", k.before, "messages", k.after, about)
}

// these counts them.
func these(n uint64, query string) Line {
	k, about := describeSearch(query)
	number, noun := Count(n), "messages"
	switch n {
	case 0:
		number, noun = "No", "messages"
	case 1:
		noun = "message"
	}
	return Of(number, " ", k.before, noun, k.after, about)
}
