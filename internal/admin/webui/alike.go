package webui

import (
	"context"
	"strings"
	"time"

	"quorumta/internal/admin/api"
	"quorumta/internal/admin/webui/presenter"
)

const (
	// alikeTime is how long a page looks for what somebody may have meant, alikeMessages and
	// alikeDomains how much of what is on record it goes through.
	alikeTime     = time.Second
	alikeMessages = 1000
	alikeDomains  = 1000
)

// alike finds addresses on record that look like the one of a search that has found nothing. It
// returns searches for them.
func (s *Server) alike(v *visit, query string) (found []string) {
	words := strings.Fields(query)
	for i, word := range words {
		key, typed := "", word
		if k, rest, ok := strings.Cut(word, ":"); ok && (k == "to" || k == "from") {
			key, typed = k+":", rest
		}
		name, domain, ok := strings.Cut(typed, "@")
		if !ok || name == "" || domain == "" {
			continue
		}
		ctx, cancel := context.WithTimeout(v.Context(), alikeTime)
		defer cancel()
		addresses := s.addresses(ctx, v, domain, "")
		if len(addresses) == 0 { // the domain itself may be the mistake
			for _, other := range presenter.Alike(domain, s.domains(ctx, v)) {
				addresses = append(addresses, s.addresses(ctx, v, other, "")...)
			}
		}
		for _, other := range presenter.Alike(typed, addresses) {
			words[i] = key + other
			found = append(found, strings.Join(words, " "))
		}
		return found
	}
	return nil
}

// meant finds addresses that look like one that its host does not know, and at which mail arrives.
func (s *Server) meant(v *visit, m *presenter.Message) {
	found := later(s, v, "like "+m.Lost.Unknown, seldom, func(ctx context.Context) (*[]string, error) {
		_, domain, _ := strings.Cut(m.Lost.Unknown, "@")
		all := presenter.Alike(m.Lost.Unknown, s.addresses(ctx, v, domain, " is:delivered"))
		return &all, nil
	})
	if found != nil {
		m.Meant(*found)
	}
}

// addresses are those of a domain that the newest messages have; more narrows these.
func (s *Server) addresses(ctx context.Context, v *visit, domain, more string) (all []string) {
	found, err := v.api.Search(ctx, api.SearchRequest{Query: presenter.Term("to", domain) + more, Limit: alikeMessages})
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

// domains are those to which mail went in a week.
func (s *Server) domains(ctx context.Context, v *visit) (all []string) {
	since := api.Time{Time: v.clock.Now.AddDate(0, 0, -7)}
	found, err := v.api.Outcomes(ctx, api.OutcomesRequest{Since: &since, Limit: alikeDomains})
	if err != nil {
		return nil
	}
	for _, d := range found.Domains {
		all = append(all, d.Domain)
	}
	return all
}
