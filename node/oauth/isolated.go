package oauth

import (
	"context"
	"errors"
	"time"

	"quorumta/delivery/egress"
)

// needsOwnToken reports whether this node must request a token without the cluster. A refresh token is never used
// that way, because it may be valid only once.
func (c *client) needsOwnToken() bool {
	s, _ := c.currentStatus()
	expiring := s.Expires.Sub(c.o.Now()) < time.Minute
	return expiring && c.settings.Grant != egress.GrantRefreshToken && c.o.Isolated != nil && c.o.Isolated()
}

// ownToken returns a token that only this node knows, and renews it after half of its lifetime.
func (c *client) ownToken(ctx context.Context) (string, error) {
	select {
	case c.ownLock <- struct{}{}:
		defer func() { <-c.ownLock }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	if !time.Now().Before(c.ownDue) {
		credentials, err := c.settings.Load()
		if err != nil {
			return "", err
		}
		c.own = c.requestToken(ctx, credentials, c.own)
		wait := c.own.Expires.Sub(c.own.Requested) / 2
		if c.own.Error != "" {
			wait = c.own.Pause
		}
		c.ownDue = time.Now().Add(wait)
	}
	if c.own.Error != "" && !c.o.Now().Before(c.own.Expires) {
		return "", errors.New(c.own.Error)
	}
	return c.own.Access, nil
}
