package domaincheck

import (
	"context"
	"iter"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/dns"
)

// maxTasks limits the parts of a check that wait for DNS at the same time.
const maxTasks = 32

// checker runs one check of a domain.
type checker struct {
	domain   string
	file     *config.File
	resolver *dns.Resolver
	host     host
	profiles []profile
	// profilesIncomplete is set if a node has not sent its profile.
	profilesIncomplete bool
	// mxHosts lists the domain's MX hosts, unless mxLookupFailed is set because their lookup has failed.
	mxHosts        []string
	mxLookupFailed bool
	// staticFindings holds the findings that do not depend on DNS. Tasks do not add to it.
	staticFindings []finding
	// tasks runs the independent parts of the check.
	tasks errgroup.Group

	mu       sync.Mutex // guards the fields below while tasks run
	findings []finding
	// spf and keys hold the results that DMARC builds on. A missing entry is unknown.
	spf  map[spfQuery]api.DomainResult
	keys map[publishedKey]api.DomainResult
	// wildcards caches the results of inherited.
	wildcards map[string]func() (wildcardMatch, error)
}

// newChecker returns a checker without profiles.
func newChecker(domain string, f *config.File, resolver *dns.Resolver, h host) *checker {
	c := &checker{domain: domain, file: f, resolver: resolver, host: h, spf: map[spfQuery]api.DomainResult{}, keys: map[publishedKey]api.DomainResult{}}
	c.wildcards = map[string]func() (wildcardMatch, error){}
	c.tasks.SetLimit(maxTasks)
	return c
}

// run checks the profiles and returns the report.
func (c *checker) run(ctx context.Context, mx mxRecords) *api.DomainReport {
	nodes := []string{}
	for _, p := range c.profiles {
		nodes = append(nodes, p.Node)
		for _, f := range p.Findings {
			c.staticFindings = append(c.staticFindings, f.forNodes(p.Node))
		}
	}
	c.mxHosts = mx.hosts()
	c.mxLookupFailed = isLookupFailure(mx.err)
	internal, err := c.findInternalView(ctx, c.domain, c.mailHosts())
	var inbound sync.WaitGroup // a slow policy host must not use up the time for the other checks
	inbound.Go(func() { c.checkInbound(ctx, mx) })
	c.checkSPF(ctx)
	c.checkDKIM(ctx)
	c.checkAddresses(ctx)
	_ = c.tasks.Wait() // tasks do not fail
	c.checkStaged()
	c.checkDMARC(ctx)
	inbound.Wait()
	if internal != "" {
		c.markDNSFindingsUnknown(internal)
	}
	if err == nil {
		err = c.removeInternalViewProposals(ctx)
	}
	if err == nil {
		err = c.preserveWildcardRecords(ctx)
	}
	if err != nil {
		c.removeAllProposals(err)
	}
	return newReport(c.domain, nodes, append(c.staticFindings, c.findings...))
}

// startTask runs a task concurrently.
func (c *checker) startTask(task func()) {
	c.tasks.Go(func() error { task(); return nil })
}

// add records a finding.
func (c *checker) add(f finding) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.findings = append(c.findings, f)
}

// flows yields each flow with the name of its node.
func (c *checker) flows() iter.Seq2[string, *flow] {
	return func(yield func(string, *flow) bool) {
		for _, p := range c.profiles {
			for i := range p.Flows {
				if !yield(p.Node, &p.Flows[i]) {
					return
				}
			}
		}
	}
}

// isWithin reports whether name is domain or a name below it.
func isWithin(name, domain string) bool { return strings.HasSuffix("."+name, "."+domain) }

// privateSuffixes are the domains under which no name exists in public DNS.
var privateSuffixes = []string{"localhost", "localdomain", "local", "internal", "lan", "home.arpa", "invalid"}

// isPublicName reports whether name is a host name that can exist in public DNS.
func isPublicName(name string) bool {
	_, err := config.ParseDomain(name)
	return err == nil && !slices.ContainsFunc(privateSuffixes, func(suffix string) bool { return isWithin(name, suffix) })
}

// appendNew appends value to list unless it is already there.
func appendNew[T comparable](list []T, value T) []T {
	if slices.Contains(list, value) {
		return list
	}
	return append(list, value)
}

// recordValues returns the value of each record.
func recordValues(records []dns.Record) (all []string) {
	for _, r := range records {
		all = append(all, r.Value)
	}
	return all
}

// lookUpTXT returns the TXT records of name that are of the wanted kind. If the lookup fails, it adds a finding and
// returns false.
func (c *checker) lookUpTXT(ctx context.Context, check, name string, wanted func(text string) bool) ([]dns.Record, dns.Origin, bool) {
	records, origin, err := c.lookUp(ctx, name, "TXT")
	if isLookupFailure(err) {
		c.add(lookupFailureFinding(check, "TXT", name, err))
		return nil, origin, false
	}
	if origin.Name == "" { // the name is invalid
		origin.Name = name
	}
	return slices.DeleteFunc(records, func(r dns.Record) bool { return !wanted(r.Value) }), origin, true
}
