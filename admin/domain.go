package admin

import (
	"context"

	"quorumta/admin/api"
)

// Domains gives the server access to the check of DNS records. Both fields are required.
type Domains struct {
	// Parse validates a domain and returns the form that Check takes.
	Parse func(text string) (string, error)
	Check func(ctx context.Context, domain string) (*api.DomainReport, error)
}

// checkDomain checks the DNS records of a domain.
func (s *Server) checkDomain(ctx context.Context, q *api.DomainRequest) (*api.DomainReport, error) {
	domain, err := s.domains.Parse(q.Domain)
	if err != nil {
		return nil, invalidArgumentf("%v", err)
	}
	return s.domains.Check(ctx, domain)
}
