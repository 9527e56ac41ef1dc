package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/audit"
	"quorumta/queue/search/syntax"
)

const (
	// maxAddressMatches and addressSearchTime limit the search for the messages of an address in an audit query.
	maxAddressMatches = 10_000
	addressSearchTime = 3 * time.Second
)

// auditTerms tests audit records for the words of a query. It is not safe for concurrent use.
type auditTerms struct {
	terms   []auditTerm
	wording api.Wording
	// missing says why matching records may not have been recognized.
	missing []string
}

// auditTerm is one word of a query.
type auditTerm struct {
	// words is its plain form.
	words []string
	// messages returns the IDs of the messages that it finds. It is nil unless the word is an address or a domain.
	messages func() map[string]bool
}

// newAuditTerms parses a query. A record names only the IDs of messages, so those of an address are searched for when
// they are first needed.
func (s *Auditor) newAuditTerms(ctx context.Context, query string) *auditTerms {
	t := &auditTerms{wording: s.wording}
	for word := range strings.FieldsSeq(query) {
		term := auditTerm{words: strings.Fields(syntax.Normalize(word))}
		if isAddressTerm(word) {
			term.messages = sync.OnceValue(func() map[string]bool {
				ids, missing := s.findMessageIDs(ctx, word)
				t.missing = append(t.missing, missing...)
				return ids
			})
		}
		t.terms = append(t.terms, term)
	}
	return t
}

// isAddressTerm reports whether a word is a search term for a sender or recipient.
func isAddressTerm(word string) bool {
	q, err := syntax.Parse(word, time.Now())
	kinds := []syntax.Kind{syntax.Address, syntax.DomainOrHost, syntax.To, syntax.From}
	return err == nil && len(q.Terms) == 1 && !q.Terms[0].Negated && slices.Contains(kinds, q.Terms[0].Kind)
}

// findMessageIDs returns the IDs of the caller's newest messages that match a query, and why others may be missing.
func (s *Auditor) findMessageIDs(ctx context.Context, query string) (ids map[string]bool, missing []string) {
	ids = map[string]bool{}
	deadline := time.Now().Add(addressSearchTime)
	for q := (api.SearchRequest{Query: query, Limit: maxPageLimit}); ; {
		found, err := s.messages.searchMessages(ctx, &q)
		if err != nil {
			return ids, []string{fmt.Sprintf("cannot search for the messages of %s: %s", query, errorText(err))}
		}
		for i := range found.Messages {
			ids[string(found.Messages[i].ID)] = true
		}
		q.Cursor = found.Cursor
		switch {
		case q.Cursor == "" || len(found.Missing) > 0:
			return ids, found.Missing
		case len(ids) >= maxAddressMatches || time.Now().After(deadline):
			return ids, []string{fmt.Sprintf("only the newest %d messages of %s were considered", len(ids), query)}
		}
	}
}

// match reports whether a record satisfies all terms. A command is found under its stored and its documented name, and by
// its wording in the web UI.
func (t *auditTerms) match(a *api.AuditRecord) bool {
	if len(t.terms) == 0 {
		return true
	}
	command := strings.Replace(a.Command(), "rollback", "rollback roll rolled back", 1)
	if a.OutcomeUnknown {
		command += " outcome unknown"
	}
	fields := []string{a.By, a.Action, command, t.wording.PastTense(a), a.Arguments, a.Reason, a.Error}
	text := syntax.Normalize(strings.Join(slices.Concat(fields, a.Notes(), a.DescribeArguments(), a.Affected), " "))
	namesMessages := len(a.Affected) > 0 && slices.Contains([]audit.Class{audit.Mail, audit.Read, audit.Denied}, audit.Class(a.Class))
	for _, term := range t.terms {
		if !slices.ContainsFunc(term.words, func(w string) bool { return !syntax.ContainsWords(text, w) }) {
			continue
		}
		if term.messages == nil || !namesMessages || !slices.ContainsFunc(a.Affected, func(id string) bool { return term.messages()[id] }) {
			return false
		}
	}
	return true
}
