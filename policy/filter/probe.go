package filter

import (
	"context"
	"errors"
	"time"
)

// Probe returns nil if one of the filter's servers works. It sends no message.
func (n *Configured) Probe(ctx context.Context) error {
	withServers, ok := n.Filter.(interface{ Servers() *Servers })
	if !ok {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	servers := withServers.Servers().servers
	results := make(chan error)
	for _, s := range servers {
		go func() { results <- s.probe(ctx) }()
	}
	var errs []error
	for range servers {
		if err := <-results; err != nil {
			errs = append(errs, err)
		} else {
			cancel()
		}
	}
	if len(errs) < len(servers) {
		return nil
	}
	return errors.Join(errs...)
}

// probe pings the server, and lets mail use it again if it responds. A server whose scans keep failing may still
// answer pings, so it counts as failed for maxBackoff after the last scan.
func (s *server) probe(ctx context.Context) error {
	if err := s.ping(ctx); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.scanErr != nil && time.Since(s.lastFailedAt) < maxBackoff {
		return s.scanErr
	}
	if s.isDown {
		s.isDown = false
		s.failures = 0
	}
	return nil
}
