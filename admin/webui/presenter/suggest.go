package presenter

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textutil"
)

// maxSuggestions limits the suggested names, and maxEdits their edit distance.
const (
	maxSuggestions = 3
	maxEdits       = 2
	// maxTypedRunes is the longest input for which suggestions are computed.
	maxTypedRunes = 100
)

// Suggest returns spelling suggestions for typed from names, closest first and then most frequent.
func Suggest(typed string, names []string) []string {
	typed = strings.ToLower(typed)
	if utf8.RuneCountInString(typed) > maxTypedRunes {
		return nil
	}
	frequency := map[string]int{}
	distances := map[string]int{}
	for _, name := range names {
		name = strings.ToLower(name)
		frequency[name]++
		if frequency[name] > 1 {
			continue
		}
		if longer := utf8.RuneCountInString(name) - utf8.RuneCountInString(typed); max(longer, -longer) <= maxEdits {
			distances[name] = textutil.EditDistance(typed, name)
		}
	}
	var all []string
	for name, n := range distances {
		// Allow fewer edits in a short name, where two would make it a different one.
		if n > 0 && n <= min(maxEdits, len(typed)/4) {
			all = append(all, name)
		}
	}
	slices.SortFunc(all, func(a, b string) int {
		return cmp.Or(cmp.Compare(distances[a], distances[b]), cmp.Compare(frequency[b], frequency[a]), strings.Compare(a, b))
	})
	return all[:min(len(all), maxSuggestions)]
}

// timePhrases translates the ways in which callers give a time, in order.
var timePhrases = []struct {
	phrase *lazyregexp.Regexp
	terms  string
}{
	{phrasePattern(`(?:at |around |about )*(?:noon|lunch ?time|lunch)`), "11:00..14:00"},
	{phrasePattern(`(?:at |around |about )+(\d\d?:\d\d\S*)`), "$1"},
	{phrasePattern(`(?:at |around )+(\d\d?)(?: o['’]clock)?`), "${1}:00"},
	{phrasePattern(`(?:in the )?(?:last|past) (\d+) ?([mhdw])(?:inutes?|ins?|ours?|ays?|eeks?)?`), "since:$1$2"},
	{phrasePattern(`(?:in the )?(?:last|past) hour|just now|(?:a few|\d+) min(?:ute)?s? ago`), "since:2h"},
	{phrasePattern(`(?:about )?(?:an|a few|\d+) hours? ago`), "since:1d"},
	{phrasePattern(`(?:last|this) week|(?:a few|\d+) days ago`), "since:2w"},
	{phrasePattern(`last night|overnight`), "yesterday 18:00..6:00"},
	{phrasePattern(`(?:on|last|earlier) (\w+day)`), "$1"},
	{phrasePattern(`this (morning|afternoon|evening)`), "today $1"},
	{phrasePattern(`(?:morning|afternoon|evening) (\d+:\d\d)`), "$1"},
	{phrasePattern(`(\d+:\d\d) (today )?(?:morning|afternoon|evening)`), "$2$1"},
	{phrasePattern(`morning`), "0:00..12:00"},
	{phrasePattern(`afternoon`), "12:00..18:00"},
	{phrasePattern(`evening`), "17:00..0:00"},
	{phrasePattern(`(?:between )?(\d+:\d\d)(?:-| - | to | and )(\d+:\d\d)`), "$1..$2"},
	{phrasePattern(`(?:since|after) (\d+:\d\d|\w+day)`), "since:$1"},
	{phrasePattern(`(?:until|before) (\d+:\d\d)`), "until:$1"},
}

// twelveHourTime is the pattern of a time such as "3pm" or "3:30 p.m.".
const twelveHourTime = `\d\d?(?::\d\d)? ?[ap](?:m|\.m\.?)`

// twelveHourClock matches such a time.
var twelveHourClock = lazyregexp.New(`(?i)` + twelveHourTime)

// twelveHourTerm matches a term that consists of such a time or of a range of them.
var twelveHourTerm = lazyregexp.New(`(?i) (?:since:|until:)?` + twelveHourTime + `(?:(?:-|\.\.)` + twelveHourTime + `)? `)

// phrasePattern compiles a pattern that matches whole words of a query with a space at each end.
func phrasePattern(pattern string) *lazyregexp.Regexp {
	return lazyregexp.New(`(?i) (?:` + pattern + `) `)
}

// TranslateTimes returns query with phrases such as "this morning" or "around 3pm" in the search syntax, which itself
// reads them as words of a subject. Text in quotation marks is unchanged.
func TranslateTimes(query string) string {
	var parts []string
	end := 0
	for _, quoted := range quotedTerm.FindAllStringIndex(query, -1) {
		parts = append(parts, translateUnquoted(query[end:quoted[0]]), query[quoted[0]:quoted[1]])
		end = quoted[1]
	}
	parts = append(parts, translateUnquoted(query[end:]))
	if translated := strings.Join(parts, " "); !slices.Equal(strings.Fields(translated), strings.Fields(query)) {
		return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), " ")
	}
	return query
}

// quotedTerm matches a term with text in quotation marks.
var quotedTerm = lazyregexp.New(`\S*["“„«][^"“”»]*["“”»]\S*`)

// translateUnquoted is TranslateTimes for text without quotation marks.
func translateUnquoted(text string) string {
	text = twelveHourTerm.ReplaceAllStringFunc(" "+text+" ", func(term string) string {
		return twelveHourClock.ReplaceAllStringFunc(term, toTwentyFourHours)
	})
	for _, s := range timePhrases {
		text = s.phrase.ReplaceAllString(text, " "+s.terms+" ")
	}
	return strings.TrimSpace(text)
}

// toTwentyFourHours converts a time such as "3pm" to "15:00". It returns an invalid time unchanged.
func toTwentyFourHours(typed string) string {
	plain := strings.ToLower(strings.NewReplacer(" ", "", ".", "").Replace(typed))
	for _, layout := range []string{"3pm", "3:04pm"} {
		if t, err := time.Parse(layout, plain); err == nil {
			return Clock{Zone: time.UTC}.timeOfDay(t)
		}
	}
	return typed
}

// searchablePattern matches a word that means something in a query: text, the null sender or the dots of a range.
var searchablePattern = lazyregexp.New(`[\pL\pN]|<>|^\.\.$`)

// SuggestCorrected returns an invalid query with its times translated and without words such as "&", or nil if it has
// neither.
func SuggestCorrected(query string) []string {
	typed := queryTerm.FindAllString(TranslateTimes(query), -1)
	kept := slices.DeleteFunc(typed, func(word string) bool { return !searchablePattern.MatchString(word) })
	if len(kept) == 0 || slices.Equal(kept, queryTerm.FindAllString(query, -1)) {
		return nil
	}
	return []string{strings.Join(kept, " ")}
}

// SuggestShorter returns query without each of its free words in turn, if it has several. The period, exclusions and
// terms with a key are kept.
func SuggestShorter(query string, interpretation []string) (shorter []string) {
	typed := queryTerm.FindAllString(query, -1)
	start, end := findPeriod(typed, interpretation)
	for i, word := range typed {
		isFree := !keyedTerm.MatchString(strings.ToLower(word)) && strings.IndexAny(word, "-−–") != 0
		if isFree && (i < start || i >= end) {
			shorter = append(shorter, strings.Join(slices.Concat(typed[:i], typed[i+1:]), " "))
		}
	}
	if len(shorter) < 2 {
		return nil
	}
	return slices.Compact(shorter)
}
