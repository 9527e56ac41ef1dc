package api

import (
	"strings"
	"time"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textutil"
)

// Wording maps the actions of audit records to their past tense.
type Wording map[string]string

// PastTense returns what a record's action has done, or "" if it has had no effect or has no wording. The web UI shows
// it, and a search of the audit log finds it.
func (w Wording) PastTense(a *AuditRecord) string {
	switch {
	case a.Action == "site reroute" && a.Arguments == "" && a.Error == "":
		return "Restored normal routing for"
	// Command differs from Action if the push was a rollback.
	case a.Action == "cluster config push" && a.Command() != a.Action && a.Error == "":
		return "Rolled back to an earlier configuration, now stored as"
	case a.Count > 0, a.Error == "" && (len(a.Notes()) == 0 || a.Repeats > 0):
		return w[a.Action]
	}
	return ""
}

// argumentPhrases words the arguments of requests about messages. A key that ends in a space is followed by a value, which
// replaces VALUE. An empty phrase omits an argument that tells a reader nothing.
var argumentPhrases = []struct{ key, phrase string }{
	{"all", "no filter"}, {"only " + OnlyDeadLetters, "only dead letters"}, {"only " + OnlyFailed, "only recipients whose delivery had failed"},
	{"query ", "the search “VALUE”"}, {"matching ", "only recipients that match “VALUE”"}, {"partial", "including partial matches"},
	{"if ", "where VALUE"}, {"app ", "application VALUE"}, {"hosts ", "through VALUE"}, {"retry", "attempted again at once"},
	{"add ", "added VALUE"}, {"drop ", "removed VALUE"}, {"restored", "only mail from a backup"}, {"without copies", "without blind copies"},
	{"type ", "all mail of this VALUE"}, {"zone ", ""}, {"dry run", ""},
}

// DescribeArguments returns the arguments of a record in plain words. The web UI shows them, and a search of the audit log
// finds them.
func (a *AuditRecord) DescribeArguments() (phrases []string) {
	arguments := durationPattern.ReplaceAllStringFunc(a.Arguments, shortenDuration)
	if a.Class == "admin" && !strings.HasPrefix(a.Action, "site ") && !strings.HasPrefix(a.Action, "app ") { // the keys mean other things there
		return appendUnlessEmpty(nil, arguments)
	}
	if rest, ok := strings.CutPrefix(arguments, "all; only "+OnlyDeadLetters); ok {
		arguments = "all dead letters" + rest
	}
	for argument := range strings.SplitSeq(arguments, "; ") {
		phrases = appendUnlessEmpty(phrases, describeArgument(argument))
	}
	return phrases
}

// durationPattern matches an argument that ends in a duration of a minute or more, such as "for 24h0m0s".
var durationPattern = lazyregexp.New(`(^|; )(for|older than|to be confirmed within) (\d+h)?\d+m\d+s\b`)

// shortenDuration spells the duration in a match of durationPattern as the configuration does, such as "for 1d".
func shortenDuration(argument string) string {
	name, text, _ := strings.CutLast(argument, " ")
	duration, err := time.ParseDuration(text)
	if err != nil {
		return argument
	}
	return name + " " + textutil.FormatPeriod(duration)
}

// describeArgument words one argument, or returns it unchanged if it has no phrase.
func describeArgument(argument string) string {
	if replacements, ok := strings.CutPrefix(argument, "replace new "); ok {
		return strings.NewReplacer(" old ", " instead of ", ", new ", ", ").Replace(replacements)
	}
	for _, p := range argumentPhrases {
		if value, ok := strings.CutPrefix(argument, p.key); ok && (value == "" || strings.HasSuffix(p.key, " ")) {
			return strings.Replace(p.phrase, "VALUE", value, 1)
		}
	}
	return argument
}

// appendUnlessEmpty appends text to list if it is not "".
func appendUnlessEmpty(list []string, text string) []string {
	if text == "" {
		return list
	}
	return append(list, text)
}
