package stats

import (
	"context"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"

	"quorumta/admin/api"
)

// NameResolver returns the forward-confirmed reverse DNS name of an address, or "" if it has none. It must be safe for
// concurrent use.
type NameResolver func(context.Context, netip.Addr) (string, error)

const (
	// maxNameLookups limits the concurrent lookups, which share the resolver with mail.
	maxNameLookups = 8
	// nameLookupTimeout limits all lookups for one list.
	nameLookupTimeout = 5 * time.Second
)

// ResolveClientNames looks up the names that the history lacks, which records only those that a rule needed. It starts
// at the top of the list, and returns the number of clients whose lookup failed or timed out.
func ResolveClientNames(ctx context.Context, list []api.MailClient, resolve NameResolver) (failed int) {
	ctx, cancel := context.WithTimeout(ctx, nameLookupTimeout)
	defer cancel()
	var lookups errgroup.Group
	lookups.SetLimit(maxNameLookups)
	errs := make([]error, len(list))
	for i := range list {
		addr, err := netip.ParseAddr(list[i].Address)
		if err != nil || list[i].Name != "" {
			continue
		}
		errs[i] = ctx.Err()
		if errs[i] == nil {
			lookups.Go(func() error {
				list[i].Name, errs[i] = resolve(ctx, addr)
				return nil
			})
		}
	}
	_ = lookups.Wait() // the errors are in errs
	for _, err := range errs {
		if err != nil {
			failed++
		}
	}
	return failed
}
