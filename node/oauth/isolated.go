package oauth

import (
	"context"
	"errors"
	"time"

	"quorumta/delivery/egress"
)

// needsLocalToken reports whether this node must request a token without the cluster. A refresh token is left to
// renewAlone, because it may be valid only once.
func (c *client) needsLocalToken() bool {
	s, _ := c.currentStatus()
	expiring := s.Expires.Sub(c.o.Now()) < time.Minute
	return expiring && c.settings.Grant != egress.GrantRefreshToken && c.o.IsIsolated != nil && c.o.IsIsolated()
}

// obtainLocalToken returns a token that only this node knows, and renews it after half of its lifetime.
func (c *client) obtainLocalToken(ctx context.Context) (string, error) {
	select {
	case c.localTokenLock <- struct{}{}:
		defer func() { <-c.localTokenLock }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	if !time.Now().Before(c.localTokenDue) {
		credentials, err := c.settings.Load()
		if err != nil {
			return "", err
		}
		c.localToken = c.requestToken(ctx, credentials, c.localToken)
		wait := c.localToken.Expires.Sub(c.localToken.RequestedAt) / 2
		if c.localToken.Error != "" {
			wait = c.localToken.Backoff
		}
		c.localTokenDue = time.Now().Add(wait)
	}
	if c.localToken.Error != "" && !c.o.Now().Before(c.localToken.Expires) {
		return "", errors.New(c.localToken.Error)
	}
	return c.localToken.AccessToken, nil
}
