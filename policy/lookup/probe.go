package lookup

import (
	"context"
	"time"
)

// probeKey has every part that a query can use, and a domain that no directory has (RFC 2606).
const probeKey = "quorumta-probe@probe.invalid"

// Probe queries the source, bypassing the cache and the backoff. A success ends the backoff.
func (t *Table) Probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, t.o.Timeout)
	defer cancel()
	if _, err := t.o.Source.Lookup(ctx, probeKey); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failures = 0
	t.backoffUntil = time.Time{}
	return nil
}
