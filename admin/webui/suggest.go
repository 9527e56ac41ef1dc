package webui

import (
	"context"
	"slices"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/admin/webui/presenter"
)

const (
	// Limits on the search for spelling suggestions: its duration, and the messages and domains that it
	// examines.
	suggestTimeout  = time.Second
	suggestMessages = 1000
	suggestDomains  = 1000
)

// suggestQueries returns variants of a query that found nothing, with its first address replaced by similar addresses
// from the history, or with a word less.
func (s *Server) suggestQueries(v *pageRequest, query string, interpretation []string) (found []string) {
	words := strings.Fields(query)
	for i, word := range words {
		key := ""
		typed := word
		if k, rest, ok := strings.Cut(word, ":"); ok && (k == "to" || k == "from") {
			key = k + ":"
			typed = rest
		}
		name, domain, ok := strings.Cut(typed, "@")
		if !ok || name == "" || domain == "" {
			continue
		}
		ctx, cancel := context.WithTimeout(v.Context(), suggestTimeout)
		defer cancel()
		addresses := s.recentAddresses(ctx, v, domain, "")
		if len(addresses) == 0 { // the typo may be in the domain
			for _, other := range presenter.Suggest(domain, s.recentDomains(ctx, v)) {
				addresses = append(addresses, s.recentAddresses(ctx, v, other, "")...)
			}
		}
		for _, other := range presenter.Suggest(typed, addresses) {
			words[i] = key + other
			found = append(found, strings.Join(words, " "))
		}
		break
	}
	return append(found, presenter.SuggestShorter(query, interpretation)...)
}

// suggestRecipients adds to m the addresses that resemble its unknown recipient and appear in delivered mail.
func (s *Server) suggestRecipients(v *pageRequest, m *presenter.Message) {
	found := cachedQuery(s, v, "like "+m.Failure.Unknown, slowQuery, func(ctx context.Context) (*[]string, error) {
		_, domain, _ := strings.Cut(m.Failure.Unknown, "@")
		all := presenter.Suggest(m.Failure.Unknown, s.recentAddresses(ctx, v, domain, " is:delivered"))
		// Those messages may have been delivered only to their other recipients.
		all = slices.DeleteFunc(all, func(address string) bool {
			found, err := v.api.Call(api.WithoutAudit(ctx), api.ProcMessageSearch,
				api.SearchRequest{Query: presenter.Term("to", address) + " is:delivered", Limit: 1})
			return err != nil || len(found.Messages) == 0
		})
		return &all, nil
	})
	if found != nil {
		m.AddSuggestions(*found)
	}
}

// recentAddresses returns the recipient addresses at a domain in the newest messages. more is appended to the
// search query.
func (s *Server) recentAddresses(ctx context.Context, v *pageRequest, domain, more string) (all []string) {
	found, err := v.api.Call(api.WithoutAudit(ctx), api.ProcMessageSearch,
		api.SearchRequest{Query: presenter.Term("to", domain) + more, Limit: suggestMessages})
	if err != nil {
		return nil
	}
	for i := range found.Messages {
		for _, to := range found.Messages[i].To {
			if _, at, _ := strings.Cut(to, "@"); strings.EqualFold(at, domain) {
				all = append(all, to)
			}
		}
	}
	return all
}

// recentDomains returns the recipient domains of the last week.
func (s *Server) recentDomains(ctx context.Context, v *pageRequest) (all []string) {
	if v.visibleApplications() != nil {
		return nil // outcomes are not counted by application
	}
	since := api.Time{Time: v.clock.Now.AddDate(0, 0, -7)}
	found, err := v.api.Call(ctx, api.ProcOutcomeList, api.OutcomesRequest{Since: &since, Limit: suggestDomains})
	if err != nil {
		return nil
	}
	for _, d := range found.Domains {
		all = append(all, d.Domain)
	}
	return all
}
