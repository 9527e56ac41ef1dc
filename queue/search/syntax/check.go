package syntax

import (
	"slices"
	"strings"
	"time"
	"unicode"

	"quorumta/internal/textutil"
	"quorumta/internal/timeutil"
)

// checkLiteral returns an error if t, which was parsed from the start of list, is a name or text that is meant as a
// pattern, a list or an operator. Quoted text is always literal.
func checkLiteral(t Term, list []token, lenient bool) (err error) {
	w := list[0]
	if w.quoted {
		return nil
	}
	switch t.Kind {
	case Login, App, Application:
		err = textutil.CheckLiteralLogin(w.text)
	case Tag:
		name, _, _ := strings.Cut(w.text, "=") // a value can have any other punctuation
		if strings.Contains(w.text, "*") {
			name = w.text
		}
		err = textutil.CheckLiteralLogin(name)
	case Subject, Reply:
		err = checkText(trimWildcards(w, lenient))
	case Text:
		err = checkText(trimWildcards(w, lenient))
		key, _ := cutKey(strings.TrimLeft(w.text, "!(-+"))
		joinsTerms := len(list) > 1 && (list[1].key != "" || isDomain(strings.Replace(list[1].text, "@", ".", 1)))
		if slices.Contains(keys, key) || (joinsTerms && slices.Contains([]string{"and", "or", "not"}, t.Word)) {
			err = syntaxErrorf("there are no operators; all terms must match, and a minus sign excludes one, as in from:a.example -to:b.example")
		}
	}
	if err != nil {
		return syntaxErrorf("cannot search for %q: %w", w.text, err)
	}
	return nil
}

// trimWildcards returns the text of w, without the asterisks around it if matching the whole word is acceptable. That
// never matches more than *word* does. It can match more than word* or an exclusion does.
func trimWildcards(w token, lenient bool) string {
	inner := strings.Trim(w.text, "*")
	isWord := w.key == string(Subject) || (strings.ContainsFunc(inner, unicode.IsLetter) && !strings.Contains(inner, ".")) // not a code or a domain
	if isWord && !strings.Contains(inner, "*") && (lenient || (!w.negated && w.text == "*"+inner+"*")) {
		return inner
	}
	return w.text
}

// checkText returns an error if a word has punctuation that is meant to select, which matching would ignore.
func checkText(text string) error {
	if err := textutil.CheckNotIPRange(text); err != nil {
		return err
	}
	shape := digitPattern(text)
	trimmed := strings.TrimRight(shape, ",;")
	isAmount := strings.Trim(shape, "0,.$€£") == "" && strings.Count(shape, ".") < 2 && !strings.HasPrefix(shape, "000,000")
	switch {
	case strings.Contains(text, "*") && !strings.Contains(text, "**"), shape == "0xx": // ***SPAM*** is no pattern
		return syntaxErrorf(`patterns are not supported; write a whole word or domain, such as invoice or shop.example, or put literal text in quotation marks`)
	case strings.ContainsAny(trimmed, ",;|") && !isAmount, trimmed != shape && isDomain(trimmed):
		return syntaxErrorf("lists are not supported; write each as its own term, as in -a.example -b.example, or put literal text in quotation marks")
	case looksLikeTimeOfDay(text) && strings.Contains(shape, ":00-0"):
		return syntaxErrorf("write a time range as %s", strings.Replace(text, "-", "..", 1))
	}
	return nil
}

// checkPeriod returns an error if the times in q exclude each other, or if an end without a day does not fall within
// 24 hours after the start, where its user may expect it. typed holds the text of each term. If lenient is set, the
// end may be later if it is midnight, or if the start has no time of day.
func (q Query) checkPeriod(typed []string, now time.Time, lenient bool) error {
	var start time.Time
	startIsWholeDay := false
	for i, t := range q.Terms {
		if _, err := timeutil.ParseDuration(strings.TrimSuffix(typed[i], " ago")); err != nil && !t.Negated && t.From.After(start) {
			start = t.From
			startIsWholeDay = t.Until.IsZero() && !strings.Contains(typed[i], ":")
		}
	}
	for i, t := range q.Terms {
		end := t.Until
		if t.Negated {
			end = t.From
		}
		text, zone := cutZone(strings.Trim(typed[i], ". "), now)
		m, ok := parseDayAndTime(text, now)
		if !ok || m.hasDay() || start.IsZero() || end.IsZero() || t.From.IsZero() == t.Until.IsZero() {
			continue
		}
		if lenient && (startIsWholeDay || end.In(zone).Format(time.TimeOnly) == "00:00:00") {
			continue
		}
		next := m.timeOnDay(start.In(zone))
		if !next.After(start) {
			next = m.timeOnDay(start.In(zone).AddDate(0, 0, 1))
		}
		if !end.Equal(next) && !end.Equal(start) {
			return syntaxErrorf("the end time %s needs a day; write it like %s", typed[i], next.In(now.Location()).Format("2006-01-02T15:04:05"))
		}
	}
	if from, until := q.TimeRange(); !until.IsZero() && until.Before(from) {
		return syntaxErrorf("the time range ends before it begins; give one period, with each day next to its time, as in yesterday 14:00")
	}
	return nil
}
