package migrate

import (
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"quorumta/internal/lazyregexp"
)

// CanonicalNames maps the names of next hops to the ends of their CNAME chains, by which Exim and Sendmail select
// passwords. A node uses only configured names for that, so that DNS cannot redirect a password. A name that could
// not be resolved is missing.
type CanonicalNames map[string]string

// Limits for ResolveNames.
const (
	resolveTimeout       = 5 * time.Second
	maxConcurrentLookups = 32
)

// ResolveNames looks up host names with this machine's resolver.
func ResolveNames(hosts []string) CanonicalNames {
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	var mu sync.Mutex // guards names
	names := CanonicalNames{}
	var lookups errgroup.Group
	lookups.SetLimit(maxConcurrentLookups)
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		lookups.Go(func() error {
			name, err := followAliases(ctx, host)
			if err == nil {
				mu.Lock()
				defer mu.Unlock()
				names[host] = name
			}
			return err
		})
	}
	_ = lookups.Wait() // the caller reports the missing names that matter
	return names
}

// followAliases returns the end of a CNAME chain, of which LookupCNAME may follow only the first step.
func followAliases(ctx context.Context, name string) (string, error) {
	for ctx.Err() == nil {
		target, err := (&net.Resolver{PreferGo: true}).LookupCNAME(ctx, name)
		if err != nil || strings.EqualFold(strings.TrimSuffix(target, "."), strings.TrimSuffix(name, ".")) {
			return strings.ToLower(strings.TrimSuffix(name, ".")), err
		}
		name = target
	}
	return "", ctx.Err()
}

// dottedName matches a host name with at least two labels.
var dottedName = lazyregexp.New(`(?:[\w-]+\.)+[a-z][\w-]*`)

// HostNamesIn returns the host names in the text of a route.
func HostNamesIn(route string) []string { return dottedName.FindAllString(strings.ToLower(route), -1) }

// aliases returns the names that are not canonical, in order.
func (n CanonicalNames) aliases() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(n)), func(host string) bool { return n[host] == host })
}

// Canonical returns an expression for the canonical name of host.
func (n CanonicalNames) Canonical(host Expression) Expression {
	name := host
	for _, alias := range n.aliases() {
		name = Conditional(Relation(host, "==", Text(alias)), Text(n[alias]), name)
	}
	return name
}

// NextHopKeys returns an expression for the table keys of the next hop: its canonical name, then its configured one.
func (n CanonicalNames) NextHopKeys() Expression {
	hosts := Member("site.hosts")
	if len(n.aliases()) == 0 {
		return hosts
	}
	return Member("(" + hosts.Call("map", Member("h"), n.Canonical(Member("h"))).Text + " + " + hosts.Text + ")")
}

// ReportMissingPassword adds the decision about a next hop that has no entry in the password table at path.
func (r *Result) ReportMissingPassword(path, host string, names CanonicalNames) {
	reason := "the table has no entry for this next hop"
	if names[host] == "" {
		reason += ", and its canonical name could not be looked up"
	}
	r.AddEntry(ReportEntry{
		File: path, Option: host, Outcome: Stricter, Reason: reason + ", so its mail is sent without a login; if it needs one, add an entry under this name",
	})
}
