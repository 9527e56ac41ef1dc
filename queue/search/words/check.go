package words

import (
	"slices"
	"strings"
	"time"

	"quorumta/internal/system/duration"
	"quorumta/internal/system/literal"
)

// checkLiteral returns an error if t, which was parsed from the start of list, is a name or text that is meant as a
// pattern, a list or an operator. Quoted text is always literal.
func checkLiteral(t Term, list []word) (err error) {
	w := list[0]
	if w.quoted {
		return nil
	}
	switch t.Kind {
	case Login, App, Application:
		err = literal.CheckLogin(w.text)
	case Tag:
		name, _, _ := strings.Cut(w.text, "=") // a value can have any other punctuation
		if strings.Contains(w.text, "*") {
			name = w.text
		}
		err = literal.CheckLogin(name)
	case Subject, Reply:
		err = checkText(w.text)
	case Text:
		err = checkText(w.text)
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

// checkText returns an error if a word has punctuation that is meant to select, which matching would ignore.
func checkText(text string) error {
	if err := literal.CheckNetwork(text); err != nil {
		return err
	}
	shape := shapeOf(text)
	trimmed := strings.TrimRight(shape, ",;")
	isAmount := strings.Trim(shape, "0,.$€£") == "" && strings.Count(shape, ".") < 2 && !strings.HasPrefix(shape, "000,000")
	switch {
	case strings.Contains(text, "*") && !strings.Contains(text, "**"), shape == "0xx": // ***SPAM*** is no pattern
		return syntaxErrorf(`patterns are not supported; write a whole word or domain, such as invoice or shop.example, or put literal text in quotation marks`)
	case strings.ContainsAny(trimmed, ",;|") && !isAmount, trimmed != shape && isDomain(trimmed):
		return syntaxErrorf("lists are not supported; write each as its own term, as in -a.example -b.example, or put literal text in quotation marks")
	case looksLikeClock(text) && strings.Contains(shape, ":00-0"):
		return syntaxErrorf("write a time range as %s", strings.Replace(text, "-", "..", 1))
	}
	return nil
}

// checkPeriod returns an error if the times in q exclude each other, or if an end without a day does not fall within
// 24 hours after the start, where its user may expect it. typed holds the text of each term.
func (q Query) checkPeriod(typed []string, now time.Time) error {
	var start time.Time
	for i, t := range q.Terms {
		if _, err := duration.Parse(strings.TrimSuffix(typed[i], " ago")); err != nil && !t.Not && t.From.After(start) {
			start = t.From
		}
	}
	for i, t := range q.Terms {
		end := t.Until
		if t.Not {
			end = t.From
		}
		text, zone := cutZone(strings.Trim(typed[i], ". "), now)
		m, ok := parseDayAndTime(text, now)
		if !ok || m.dated() || start.IsZero() || end.IsZero() || t.From.IsZero() == t.Until.IsZero() {
			continue
		}
		next := m.on(start.In(zone))
		if !next.After(start) {
			next = m.on(start.In(zone).AddDate(0, 0, 1))
		}
		if !end.Equal(next) && !end.Equal(start) {
			return syntaxErrorf("the end time %s needs a day; write it like %s", typed[i], next.In(now.Location()).Format("2006-01-02T15:04:05"))
		}
	}
	if from, until := q.Between(); !until.IsZero() && until.Before(from) {
		return syntaxErrorf("the time range ends before it begins; give one period, with each day next to its time, as in yesterday 14:00")
	}
	return nil
}
