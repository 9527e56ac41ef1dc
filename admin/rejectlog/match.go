package rejectlog

import (
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/search/syntax"
)

// stateName returns the value of "is:" that selects discards or rejections.
func stateName(discarded bool) string {
	if discarded {
		return syntax.Discarded
	}
	return syntax.Rejected
}

// canMatch reports whether any record could match q. Records have no subject, next hop or tags, and rejections no IDs.
func (l *Log) canMatch(q syntax.Query) bool {
	return !slices.ContainsFunc(q.Terms, func(t syntax.Term) bool {
		switch t.Kind {
		case syntax.Is:
			if t.Text == syntax.Suppressed {
				return !t.Negated && !l.o.Discards
			}
			return (t.Text == stateName(l.o.Discards)) == t.Negated
		case syntax.ID, syntax.HeaderID:
			return !t.Negated && !l.o.Discards
		case syntax.Subject, syntax.Host, syntax.NextHop, syntax.Tag:
			return !t.Negated
		}
		return false
	})
}

// longestLiteral returns the longest lowercase string that every line matching q must contain, or "" if there
// is none. Lines without it need not be parsed.
func longestLiteral(q syntax.Query) (longest string) {
	for _, t := range q.Terms {
		if t.Negated || t.Kind == syntax.Is || t.Kind == syntax.Application { // a line does not spell out its owner
			continue
		}
		if q.Partial && t.MayBePartial() && (t.Kind == syntax.Text || !strings.ContainsAny(t.Text, ".@")) { // punctuation is ignored
			continue
		}
		parts := []string{t.Text}
		if t.Kind == syntax.Text || t.Kind == syntax.Reply {
			parts = strings.Fields(t.Text)
		}
		for _, part := range parts {
			if len(part) > len(longest) {
				longest = part
			}
		}
	}
	return longest
}

// matches reports whether r is in the scope of q and satisfies all its terms.
func (r *Rejection) matches(q syntax.Query) bool {
	return q.Scope.Has(r.Owner().String()) && !slices.ContainsFunc(q.Terms, func(t syntax.Term) bool {
		return r.matchesTerm(&t) == t.Negated && !(q.Partial && t.MayBePartial() && slices.ContainsFunc(r.names(t.Kind), t.IsPartOf))
	})
}

// names returns the names in r that a term of a kind can be a part of.
func (r *Rejection) names(kind syntax.Kind) []string {
	switch kind {
	case syntax.To:
		return r.recipients()
	case syntax.From:
		return []string{r.From}
	}
	return append([]string{r.From, r.Login, r.App, r.ClientName, r.Helo}, r.recipients()...)
}

// recipients returns the recipients, both as the client gave them and as rewritten.
func (r *Rejection) recipients() []string { return append(slices.Clip(r.To), r.Rewritten...) }

// matchesTerm reports whether r matches t, ignoring t.Negated.
func (r *Rejection) matchesTerm(t *syntax.Term) bool {
	matchesAddress := func(address string) bool {
		if address == "<>" || t.Text == "<>" {
			return address == t.Text
		}
		address = mail.Fold(address)
		local, domain, ok := strings.CutLast(address, "@")
		return address == t.Text || (ok && local != "" && !strings.Contains(t.Text, "@") && (syntax.IsInDomain(domain, t.Text) || local == t.Text))
	}
	matchesClient := func() bool {
		return r.Client == t.Text || syntax.IsInDomain(mail.Fold(r.ClientName), t.Text) || syntax.IsInDomain(mail.Fold(r.Helo), t.Text)
	}
	switch t.Kind {
	case syntax.Accepted:
		return !r.At.Before(t.From) && (t.Until.IsZero() || r.At.Before(t.Until))
	case syntax.Address:
		return matchesAddress(r.From) || slices.ContainsFunc(r.recipients(), matchesAddress) ||
			syntax.MatchesLogin(r.Login, t.Text) || syntax.NormalizeMessageID(r.HeaderID) == t.Text
	case syntax.HeaderID:
		return syntax.NormalizeMessageID(r.HeaderID) == t.Text
	case syntax.ID:
		return r.QueueID == t.Text
	case syntax.DomainOrHost:
		return matchesAddress(r.From) || slices.ContainsFunc(r.recipients(), matchesAddress) || matchesClient() || syntax.MatchesLogin(r.Login, t.Text)
	case syntax.From:
		return matchesAddress(r.From)
	case syntax.To:
		return slices.ContainsFunc(r.recipients(), matchesAddress)
	case syntax.Client:
		return matchesClient()
	case syntax.Login:
		return syntax.MatchesLogin(r.Login, t.Text)
	case syntax.App:
		return mail.Fold(r.App) == t.Text || r.AssignedApp == t.Text
	case syntax.Application:
		return r.Owner().String() == t.Text
	case syntax.Reply:
		return syntax.ContainsWords(syntax.Normalize(r.Reply), t.Text)
	case syntax.Text:
		return syntax.ContainsWords(syntax.Normalize(r.Reply), t.Text) || syntax.ContainsWords(syntax.Normalize(r.Rule), t.Text) ||
			(t.Word != "" && r.matchesTerm(&syntax.Term{Kind: syntax.Address, Text: t.Word}))
	case syntax.Is:
		return t.Text == stateName(r.Discarded) || (t.Text == syntax.Suppressed && r.Discarded && r.Rule == event.SuppressionRule)
	}
	return false
}
