package filter

import "context"

// Probe returns nil if one of the servers answers a query. The query describes a new connection from localhost, so
// that it creates no greylisting entry and counts toward no sender's quota.
func (c *PolicyClient) Probe(ctx context.Context, servers string) error {
	_, err := c.Query(ctx, servers, []PolicyAttribute{
		{"request", "smtpd_access_policy"},
		{"protocol_state", "CONNECT"},
		{"protocol_name", "ESMTP"},
		{"client_address", "127.0.0.1"},
		{"client_name", "localhost"},
		{"helo_name", ""},
		{"sender", ""},
		{"recipient", ""},
	})
	return err
}
