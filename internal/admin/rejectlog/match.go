package rejectlog

import (
	"slices"
	"strings"

	"quorumta/mail"
	"quorumta/queue/search/words"
)

// stateName returns the value of "is:" that selects discards or rejections.
func stateName(discarded bool) string {
	if discarded {
		return words.Discarded
	}
	return words.Refused
}

// canMatch reports whether any record could match q. Records have no subject, next hop or tags, and rejections no IDs.
func (l *Log) canMatch(q words.Query) bool {
	return !slices.ContainsFunc(q.Terms, func(t words.Term) bool {
		switch t.Kind {
		case words.Is:
			return (t.Text == stateName(l.o.Discards)) == t.Not
		case words.ID, words.HeaderID:
			return !t.Not && !l.o.Discards
		case words.Subject, words.Host, words.NextHop, words.Tag:
			return !t.Not
		}
		return false
	})
}

// longestLiteral returns the longest lowercase string that every line matching q must contain, or "" if there
// is none. Lines without it need not be parsed.
func longestLiteral(q words.Query) (longest string) {
	for _, t := range q.Terms {
		if t.Not || t.Kind == words.Is || t.Kind == words.Application { // a line does not spell out its owner
			continue
		}
		if q.Partial && t.MayBePartial() && (t.Kind == words.Text || !strings.ContainsAny(t.Text, ".@")) { // punctuation is ignored
			continue
		}
		parts := []string{t.Text}
		if t.Kind == words.Text || t.Kind == words.Reply {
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
func (r *Refusal) matches(q words.Query) bool {
	return q.Scope.Has(r.Owner().String()) && !slices.ContainsFunc(q.Terms, func(t words.Term) bool {
		return r.matchesTerm(&t) == t.Not && !(q.Partial && t.MayBePartial() && slices.ContainsFunc(r.names(t.Kind), t.IsPartOf))
	})
}

// names returns the names in r that a term of a kind can be a part of.
func (r *Refusal) names(kind words.Kind) []string {
	switch kind {
	case words.To:
		return r.recipients()
	case words.From:
		return []string{r.From}
	}
	return append([]string{r.From, r.Login, r.App, r.Name, r.Helo}, r.recipients()...)
}

// recipients returns the recipients, both as the client gave them and as rewritten.
func (r *Refusal) recipients() []string { return append(slices.Clip(r.To), r.Rewritten...) }

// matchesTerm reports whether r matches t, ignoring t.Not.
func (r *Refusal) matchesTerm(t *words.Term) bool {
	names := func(address string) bool {
		if address == "<>" || t.Text == "<>" {
			return address == t.Text
		}
		address = mail.Fold(address)
		at := strings.LastIndexByte(address, '@')
		return address == t.Text || at > 0 && !strings.Contains(t.Text, "@") && (words.IsInDomain(address[at+1:], t.Text) || address[:at] == t.Text)
	}
	called := func() bool {
		return r.Client == t.Text || words.IsInDomain(mail.Fold(r.Name), t.Text) || words.IsInDomain(mail.Fold(r.Helo), t.Text)
	}
	switch t.Kind {
	case words.Accepted:
		return !r.At.Before(t.From) && (t.Until.IsZero() || r.At.Before(t.Until))
	case words.Address:
		return names(r.From) || slices.ContainsFunc(r.recipients(), names) || words.MatchesLogin(r.Login, t.Text) || words.PlainID(r.HeaderID) == t.Text
	case words.HeaderID:
		return words.PlainID(r.HeaderID) == t.Text
	case words.ID:
		return r.QueueID == t.Text
	case words.Place:
		return names(r.From) || slices.ContainsFunc(r.recipients(), names) || called() || words.MatchesLogin(r.Login, t.Text)
	case words.From:
		return names(r.From)
	case words.To:
		return slices.ContainsFunc(r.recipients(), names)
	case words.Client:
		return called()
	case words.Login:
		return words.MatchesLogin(r.Login, t.Text)
	case words.App:
		return mail.Fold(r.App) == t.Text || r.Assigned == t.Text
	case words.Application:
		return r.Owner().String() == t.Text
	case words.Reply:
		return words.ContainsWords(words.Plain(r.Reply), t.Text)
	case words.Text:
		return words.ContainsWords(words.Plain(r.Reply), t.Text) || words.ContainsWords(words.Plain(r.Rule), t.Text) ||
			t.Word != "" && r.matchesTerm(&words.Term{Kind: words.Address, Text: t.Word})
	case words.Is:
		return t.Text == stateName(r.Discarded)
	}
	return false
}
