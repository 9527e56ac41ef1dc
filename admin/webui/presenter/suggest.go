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
	{phrasePattern(`(?:at |around |about )+(\d.*)`), "$1"},
	{phrasePattern(`(?:in the )?(?:last|past) (\d+) ?([mhdw])(?:inutes?|ins?|ours?|ays?|eeks?)?`), "since:$1$2"},
	{phrasePattern(`(?:in the )?(?:last|past) hour|just now|(?:a few|\d+) min(?:ute)?s? ago`), "since:2h"},
	{phrasePattern(`(?:about )?(?:an|a few|\d+) hours? ago`), "since:1d"},
	{phrasePattern(`(?:last|this) week|(?:a few|\d+) days ago`), "since:2w"},
	{phrasePattern(`last night|overnight`), "yesterday 18:00..6:00"},
	{phrasePattern(`(?:on|last|earlier) (\w+day)`), "$1"},
	{phrasePattern(`this (morning|afternoon|evening)`), "today $1"},
	{phrasePattern(`(?:morning|afternoon|evening) (\d+:\d\d)`), "$1"},
	{phrasePattern(`morning`), "0:00..12:00"},
	{phrasePattern(`afternoon`), "12:00..18:00"},
	{phrasePattern(`evening`), "17:00..0:00"},
	{phrasePattern(`(?:between )?(\d+:\d\d)(?:-| - | to | and )(\d+:\d\d)`), "$1..$2"},
	{phrasePattern(`(?:since|after) (\d+:\d\d|\w+day)`), "since:$1"},
	{phrasePattern(`(?:until|before) (\d+:\d\d)`), "until:$1"},
}

// twelveHourClock matches a time such as "3pm" or "3:30 PM".
var twelveHourClock = lazyregexp.New(`(?i) \d\d?(?::\d\d)? ?[ap]m `)

// phrasePattern compiles a pattern that matches whole words of a query with a space at each end.
func phrasePattern(pattern string) *lazyregexp.Regexp {
	return lazyregexp.New(`(?i) (?:` + pattern + `) `)
}

// SuggestTimes returns query with phrases such as "this morning" or "around 3pm" in the search syntax, or nil if it
// has none. The syntax itself reads them as words of a subject.
func SuggestTimes(query string) []string {
	text := twelveHourClock.ReplaceAllStringFunc(" "+query+" ", func(typed string) string {
		for _, layout := range []string{"3pm", "3:04pm"} {
			if t, err := time.Parse(layout, strings.ToLower(strings.ReplaceAll(typed, " ", ""))); err == nil {
				return " " + Clock{Zone: time.UTC}.timeOfDay(t) + " "
			}
		}
		return typed
	})
	for _, s := range timePhrases {
		text = s.phrase.ReplaceAllString(text, " "+s.terms+" ")
	}
	text = strings.TrimSpace(text)
	if text == query {
		return nil
	}
	return []string{text}
}

// searchablePattern matches a word that means something in a query: text, the null sender or the dots of a range.
var searchablePattern = lazyregexp.New(`[\pL\pN]|<>|^\.\.$`)

// SuggestCorrected returns an invalid query with its times translated and without words such as "&", or nil if it has
// neither.
func SuggestCorrected(query string) []string {
	translated := SuggestTimes(query)
	if translated != nil {
		query = translated[0]
	}
	typed := queryTerm.FindAllString(query, -1)
	kept := slices.DeleteFunc(slices.Clone(typed), func(word string) bool { return !searchablePattern.MatchString(word) })
	if len(kept) == 0 || len(kept) == len(typed) {
		return translated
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
