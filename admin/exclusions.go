package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"quorumta/admin/api"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/search/syntax"
	"quorumta/queue/state"
	"quorumta/queue/summary"
)

// checkQueryForChange returns an error if the query of q could select more mail than was meant. selected is the parsed
// form of q. If visit is nil, the check does not depend on the mail that exists.
func checkQueryForChange(ctx context.Context, q api.Selection, selected query.Selection, visit mailVisitor) error {
	location, err := parseZone(q.Zone)
	if err != nil {
		return err
	}
	query, err := syntax.Parse(q.Query, time.Now().In(location))
	if err != nil {
		return invalidArgumentf("%v", err)
	}
	if visit == nil {
		return nil
	}
	// Check each negated term that could have been meant as a part of a name.
	for _, t := range query.Terms {
		excluded := t
		excluded.Negated = false
		if t.Negated && !t.Whole && excluded.MayBePartial() && (t.Kind != syntax.Text || t.Word != "") {
			if err := checkExclusion(ctx, excluded, selected, visit); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkExclusion returns an error if excluding t spares no mail, although a search for t shows some of the selected mail
// as partial matches.
func checkExclusion(ctx context.Context, t syntax.Term, selected query.Selection, visit mailVisitor) error {
	exact := query.Selection{Query: &syntax.Query{Terms: []syntax.Term{t}}, Scope: selected.Scope}
	if spared, err := visit.find(ctx, exact, func(a *event.Accepted, _ []string) string { return string(a.ID) }); spared != "" || err != nil {
		return err
	}
	name, err := visit.find(ctx, selected, func(a *event.Accepted, recipients []string) string {
		names := namesFor(t.Kind, a, recipients)
		if i := slices.IndexFunc(names, func(name string) bool { return mayAbbreviate(t, name) }); i >= 0 {
			return names[i]
		}
		return ""
	})
	if name == "" {
		return err
	}
	return invalidArgumentf("nothing was changed: excluding %q spares no mail, because it is only a part of %q; "+
		"to spare that mail, exclude its full name; to exclude exactly %[1]q, replace the term with %[3]s", t.Text, name, exactExclusion(t, name))
}

// exactForms has, for each kind of term, exclusions of the same mail that checkExclusion does not apply to.
var exactForms = map[syntax.Kind]string{
	syntax.To:           "-to:<NAME>",
	syntax.From:         "-from:<NAME>",
	syntax.Address:      "-to:<NAME> -from:<NAME> -login:NAME -<NAME>",
	syntax.DomainOrHost: "-to:<NAME> -from:<NAME> -login:NAME -host:NAME -client:NAME",
	syntax.Text:         "-to:<NAME> -from:<NAME> -login:NAME -subject:NAME -reply:NAME",
}

// exactExclusion returns a spelling that excludes the mail that t matches, and is accepted although t is a part of name.
func exactExclusion(t syntax.Term, name string) string {
	domain := strings.ToLower(name[strings.LastIndexByte(name, '@')+1:])
	switch isDomain := strings.Contains(t.Text, ".") && strings.Contains(domain, t.Text); {
	case isDomain && t.Kind == syntax.DomainOrHost:
		return "-@" + t.Text
	case isDomain && (t.Kind == syntax.To || t.Kind == syntax.From):
		return "-" + string(t.Kind) + ":@" + t.Text
	}
	return strings.ReplaceAll(exactForms[t.Kind], "NAME", cmp.Or(t.Word, t.Text))
}

// namesFor returns the names of a message in which a search looks for parts that match a kind of term.
func namesFor(kind syntax.Kind, a *event.Accepted, recipients []string) []string {
	switch kind {
	case syntax.To:
		return recipients
	case syntax.From:
		return []string{a.Envelope.From.String()}
	}
	return append(recipients, a.Envelope.From.String(), a.Client.Login, a.Owner().Name, a.Client.Name, a.Client.Helo)
}

// mayAbbreviate reports whether t may be meant to match name. A domain that starts in the middle of a word is another
// domain, as bank.example is for databank.example.
func mayAbbreviate(t syntax.Term, name string) bool {
	before, _, found := strings.Cut(strings.ToLower(name), t.Text)
	if last, _ := utf8.DecodeLastRuneInString(before); found && strings.Contains(t.Text, ".") && unicode.IsLetter(last) {
		return false
	}
	return t.IsPartOf(name)
}

// mailVisitor calls f, possibly concurrently, with each selected message and its recipients.
type mailVisitor func(ctx context.Context, selected query.Selection, f func(a *event.Accepted, recipients []string)) error

// find returns a result of match that is not "", or "" if no selected message has one.
func (visit mailVisitor) find(ctx context.Context, selected query.Selection, match func(*event.Accepted, []string) string) (string, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var found atomic.Pointer[string]
	err := visit(ctx, selected, func(a *event.Accepted, recipients []string) {
		if result := match(a, recipients); result != "" {
			found.Store(&result)
			stop()
		}
	})
	if result := found.Load(); result != nil {
		return *result, nil
	}
	return "", err
}

// visitQueued is the mailVisitor for queued mail.
func (s *messageEditor) visitQueued(ctx context.Context, selected query.Selection, f func(*event.Accepted, []string)) error {
	return s.queue.EachSelected(ctx, selected, func(_ uint16, page []*state.Message) error {
		for _, m := range page {
			var recipients []string
			m = s.messageView(ctx, nil, m).Message
			if m == nil {
				continue
			}
			for i := range m.Recipients {
				recipients = append(recipients, m.Recipients[i].Address.String())
			}
			f(&m.Accepted, recipients)
		}
		return nil
	})
}

// retainedVisitor returns the mailVisitor for the retained messages with some kind of recipients.
func (s *messageEditor) retainedVisitor(only query.RecipientFilter) mailVisitor {
	return func(ctx context.Context, selected query.Selection, f func(*event.Accepted, []string)) error {
		filter, err := commandTarget{selection: selected}.retainedQuery(only)
		if err != nil {
			return err
		}
		return s.queue.EachRetained(ctx, filter, func(page []query.Retained) error {
			for _, m := range page {
				f(m.History.Accepted(), summary.Names(s.messageView(ctx, m.History.Records, nil).History))
			}
			return nil
		})
	}
}
