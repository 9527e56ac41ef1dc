package migrate

import (
	"regexp"
	"slices"
	"strings"
)

// Deferred starts the part of a note that says that a placeholder rule defers mail. Spare cuts it off.
const Deferred = "; mail that it applies to is deferred (451)"

// ComesIn ends what is said of a refusal that is left out.
const ComesIn = "; it is omitted, so mail that it blocked is accepted unless another rule rejects it"

// Fault is what a program says of a line of the file that it is to read.
type Fault struct {
	Line int
	What string
}

// From notes the line that a rule comes from.
func (r Row) From(l Line) Row { return append(r, Key{"", l}) }

// Fit takes out of the policy and the rates what the program that is to read the file
// does not know, and tells of it. A refusal that is lost so becomes a deferral, unless
// leaveOut is set. check returns what the program says of a text.
func (r *Result) Fit(node string, leaveOut bool, check func(text string) []Fault) {
	for range 5 { // each time what is behind the first faults is seen
		text := r.Print("", node)
		changed := false
		faults := check(text)
		for _, f := range slices.Backward(faults) { // from the end, so that places stay right
			changed = r.fit(place(text, f.Line), f, leaveOut) || changed
		}
		if !changed {
			r.refused(text, node, faults)
			return
		}
	}
}

// refused tells of faults that remain, but for those in the node's own part of the file.
func (r *Result) refused(text, node string, faults []Fault) {
	for _, f := range faults {
		if f.Line > strings.Count(node, "\n")+1 && !strings.Contains(f.What, "env.") {
			r.Note(Line{File: "generated configuration", Line: 1, What: place(text, f.Line).section, Fate: Stricter, Why: f.What + "; nodes will not start until you fix this (quorumta check shows the line)"})
		}
	}
}

// Spare takes out the rules that stand for refusals that cannot be said, where the relay is not open
// without them: mail for others is refused all the same. open says of a text whether anybody may send
// to anybody.
func (r *Result) Spare(node string, open func(text string) bool) {
	for i := len(r.Rcpt) - 1; i >= 0; i-- {
		row := r.Rcpt[i]
		if row.Get("reply") != unsaid {
			continue
		}
		all := r.Rcpt
		r.Rcpt = slices.Delete(slices.Clone(all), i, i+1)
		if open(r.Print("", node)) {
			r.Rcpt = all
			continue
		}
		line, _ := row.Get("").(Line)
		for j := range r.Report {
			l := &r.Report[j]
			if why, _, waits := strings.Cut(l.Why, Deferred); waits && l.File == line.File && l.Fate == Stricter && l.Line >= line.Line && (i+1 == len(all) || l.Line < next(all[i+1], l.Line+1)) {
				l.Fate, l.Why = Open, why+ComesIn
			}
		}
	}
}

// next is the line of a rule, or another number where it has none.
func next(row Row, otherwise int) int {
	if line, ok := row.Get("").(Line); ok && line.Line > 0 {
		return line.Line
	}
	return otherwise
}

// position is a row of a section; -1 stands for all of it.
type position struct {
	section string
	row     int
}

var (
	// top begins a section, and stage one of the policy's.
	top   = regexp.MustCompile(`^(\w+):`)
	stage = regexp.MustCompile(`^  (\w+):$`)
)

// place finds the row that a line of the file belongs to.
func place(text string, line int) position {
	at := position{row: -1}
	item := "  - "
	for i, l := range strings.Split(text, "\n") {
		if m := top.FindStringSubmatch(l); m != nil {
			at, item = position{m[1], -1}, "  - "
		} else if m := stage.FindStringSubmatch(l); m != nil && (at.section == "policy" || item != "  - ") {
			at, item = position{m[1], -1}, "    - "
		} else if strings.HasPrefix(l, item) {
			at.row++
		}
		if i+1 == line {
			break
		}
	}
	return at
}

// fit takes out or replaces what a fault is about; false where it is not the policy's.
func (r *Result) fit(at position, f Fault, leaveOut bool) bool {
	rows := map[string]*[]Row{"connect": &r.Connect, "rcpt": &r.Rcpt, "content": &r.Content, "rates": &r.Rates}[at.section]
	if rows == nil || strings.Contains(f.What, "env.") || at.row >= len(*rows) {
		return false
	}
	if at.row < 0 {
		for _, row := range *rows {
			r.lost(row, Open, "this version does not support the section "+at.section+", so its rules are omitted")
		}
		changed := len(*rows) > 0
		*rows = nil
		return changed
	}
	row := (*rows)[at.row]
	do := row.Get("do")
	switch {
	case row.Get("reply") == unsaid && row.Get("if") == nil:
		return false
	case do == "accept":
		r.lost(row, Stricter, "this version does not support the converted rule ("+f.What+"); it is omitted, so later rules decide on the mail that it permitted")
	case at.section != "rcpt" || leaveOut || do == nil && row.Get("verdict") == nil:
		r.lost(row, Open, "this version does not support the converted rule ("+f.What+"); it is omitted, so mail that it blocked may be accepted")
	default:
		r.lost(row, Stricter, "this version does not support the converted rule ("+f.What+")"+Deferred+" until you edit the rule")
		with := Row{row[0]}
		if row.Get("reply") != unsaid { // its condition may be what is not known
			with = with.With("if", row.Get("if"))
		}
		(*rows)[at.row] = with.With("do", "defer").With("reply", unsaid)
		return true
	}
	*rows = slices.Delete(*rows, at.row, at.row+1)
	return true
}

// lost tells of a rule that is not there.
func (r *Result) lost(row Row, fate Fate, why string) {
	line, ok := row.Get("").(Line)
	if !ok {
		return
	}
	line.Fate, line.Why = fate, why
	r.Note(line)
}
