package route

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"time"

	"quorumta/delivery/route/aliases"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/policy"
	"quorumta/security/tlspolicy"
)

// Resolver is the subset of dns.Resolver that routing needs. It is called concurrently, and its errors are
// those of package dns.
type Resolver interface {
	// LookupMX returns the mail exchangers in ascending order of preference value.
	LookupMX(ctx context.Context, domain string) ([]dns.MX, dns.Origin, error)
	// LookupHost returns the IP addresses of a name.
	LookupHost(ctx context.Context, name string) ([]netip.Addr, dns.Origin, error)
	// LookupConfigured resolves a host name configured by the operator.
	LookupConfigured(ctx context.Context, name string) (dns.HostResult, error)
	// LookupSRV returns the hosts of a service, such as "_smtp._tcp.example.com", by ascending priority.
	LookupSRV(ctx context.Context, service string) ([]dns.SRV, dns.Origin, error)
}

// Options are the settings of a Table.
type Options struct {
	// Hostname is this relay's name. MX routing never sends to it.
	Hostname string
	Resolver Resolver
	// MemberAt returns the cluster member that listens on an address, if any. Mail is never routed there. It is
	// called concurrently and may be nil.
	MemberAt func(netip.AddrPort) (member string, ok bool)
	// Routers are tried in order.
	Routers []Router
	// Applications holds the routers and sandboxes of the declared applications.
	Applications Applications
	// Filter, if set, is the only router for mail that a policy rule has sent to a filter (policy.FilterVar).
	Filter *Router
	// Rewrite, if set, is like Redirect.Rewrite for the recipients of DSNs and journal reports.
	Rewrite func(*policy.Input, mail.Address) (mail.Address, []string, error)
	// Random returns a number below n, for shuffling hosts. It defaults to math/rand/v2.
	Random func(n int) int
	// TablesChangedSince reports whether a lookup table has changed since the given time or is about to, so that a
	// missing address may now exist. It is called concurrently and may be nil.
	TablesChangedSince func(since time.Time) bool
	// Files is the cache of alias files. If nil, a new one is used.
	Files *aliases.Files
	// Assume, if set, replaces DNS lookups: a router with hosts takes the recipient without resolving them. An
	// error defers the recipient.
	Assume func(Assumption) error
}

// Router is one entry of the routing table. Exactly one of Hosts, MX, Accept, Redirect and Find.Upstreams is
// set, unless it only specifies a journal archive.
type Router struct {
	Name string
	// If is the condition under which the router applies. Nil always matches.
	If *policy.Condition
	// Affix is removed from the local-part before the router runs.
	Affix Affix
	// Hosts lists groups of "name", "name:port", "address", "[address]:port", or "name/mx" for a name's mail
	// exchangers. A group is tried after all earlier ones have failed.
	Hosts [][]string
	// MX routes by the recipient's domain.
	MX bool
	// HostOptions holds further options for Hosts and MX.
	HostOptions HostOptions
	// Accept names a transport that needs no hosts.
	Accept string
	// Redirect expands the recipient as an alias.
	Redirect *Redirect
	// Recipient holds the settings attached to the recipients that the router takes.
	Recipient RecipientSettings
	// Flow controls which router runs next.
	Flow Flow
	// Port is the default port for Hosts and the port for MX hosts. 0 means 25.
	Port uint16
	// TLS defaults to TLSTry.
	TLS TLSMode
	// TLSRequirements selects whether DANE and MTA-STS policies are honored.
	TLSRequirements tlspolicy.Requirements
	// Transport is the transport for Hosts and MX. It defaults to "smtp".
	Transport string
	// PropagateTrace is set if the hosts are trusted with our trace context.
	PropagateTrace bool
}

// Flow controls which router runs after this one.
type Flow struct {
	// Last fails the recipient if the router declines (Exim's "more = false").
	Last bool
	// Unseen delivers a copy and lets routing continue.
	Unseen bool
	// Pass names a later router to run if this one passes. It defaults to the next.
	Pass string
	// Redirect names the router at which the results of an expansion start. It defaults to the first.
	Redirect string
}

// Table is an ordered list of routers. It is safe for concurrent use.
type Table struct {
	hostname    string
	resolver    Resolver
	ownListener func(netip.AddrPort) (member string, ok bool)
	random      func(n int) int
	changing    func(since time.Time) bool
	files       *aliases.Files
	routers     []router
	filter      *router
	rewrite     func(*policy.Input, mail.Address) (mail.Address, []string, error)
	index       map[string]int
	assume      func(Assumption) error
	// described caches the result of router.describe if Options.Assume is set.
	described map[*router]string

	applications Applications
	// catchAll is the index of the catch-all router, or the number of routers if there is none.
	catchAll int
}

// router is a Router with parsed hosts.
type router struct {
	Router
	groups, fallback [][]endpoint
	upstreams        []router
	// key is the destination key of the configured hosts.
	key string
	// tlsUnset is set if TLS follows from the transport and the hosts. verifiesNamed is set if it is TLSTry only for
	// the sake of MX hosts.
	tlsUnset, verifiesNamed bool
	// nextHops is the result of describeNextHops.
	nextHops string
	// passIndex is the index of the router to run after a pass, and expansionIndex the index at which the results of an
	// expansion start.
	passIndex, expansionIndex int
}

// New validates the routers and returns a table. The error joins all problems found.
func New(o Options) (*Table, error) {
	t := &Table{
		hostname: dns.Canonical(o.Hostname), resolver: o.Resolver, ownListener: o.MemberAt, random: o.Random, files: o.Files,
		index: map[string]int{}, assume: o.Assume, rewrite: o.Rewrite, described: map[*router]string{}, applications: o.Applications,
	}
	if t.files == nil {
		t.files = &aliases.Files{Now: time.Now}
	}
	t.changing = o.TablesChangedSince
	if t.changing == nil {
		t.changing = func(time.Time) bool { return false }
	}
	if t.ownListener == nil {
		t.ownListener = func(netip.AddrPort) (string, bool) { return "", false }
	}
	if t.random == nil {
		t.random = rand.IntN
	}
	var errs []error
	for i, r := range o.Routers {
		if _, duplicate := t.index[r.Name]; r.Name == "" || duplicate {
			errs = append(errs, fmt.Errorf("router number %d: the name %q is empty or already in use", i+1, r.Name))
		}
		t.index[r.Name] = i
		checked, err := newRouter(r)
		if err != nil {
			errs = append(errs, &RouterError{r.Name, err})
		}
		t.routers = append(t.routers, checked)
	}
	if o.Filter != nil {
		filter, err := newRouter(*o.Filter)
		if err != nil {
			errs = append(errs, &RouterError{o.Filter.Name, err})
		}
		t.filter = &filter
	}
	for i := 0; t.assume != nil && i < len(t.routers); i++ {
		t.described[&t.routers[i]] = t.routers[i].describe()
	}
	return t, errors.Join(append(errs, t.linkRouters(), t.linkApplications())...)
}

// RouterError is an error in the configuration of one router.
type RouterError struct {
	Router string
	Err    error
}

// Error implements error.
func (e *RouterError) Error() string { return "router " + e.Router + ": " + e.Err.Error() }

// Unwrap returns the underlying error.
func (e *RouterError) Unwrap() error { return e.Err }

// linkRouters resolves the router names in each Flow to indices.
func (t *Table) linkRouters() error {
	var errs []error
	for i := range t.routers {
		r := &t.routers[i]
		r.passIndex = i + 1
		if name := r.Flow.Pass; name != "" {
			n, ok := t.index[name]
			if !ok || n <= i {
				errs = append(errs, &RouterError{r.Name, fmt.Errorf("pass_router: %q is not the name of a later router", name)})
			}
			r.passIndex = n
		}
		if name := r.Flow.Redirect; name != "" {
			n, ok := t.index[name]
			if !ok {
				errs = append(errs, &RouterError{r.Name, fmt.Errorf("redirect_router: unknown router %q", name)})
			}
			r.expansionIndex = n
		}
	}
	return errors.Join(errs...)
}

// newRouter applies defaults to r, validates it and parses its hosts.
func newRouter(r Router) (router, error) {
	if r.Port == 0 {
		r.Port = 25
	}
	tlsUnset := r.TLS == ""
	if tlsUnset {
		r.TLS = TLSTry
	}
	if r.Transport == "" {
		r.Transport = "smtp"
	}
	switch r.TLS {
	case TLSOff, TLSTry, TLSRequire, TLSVerify: // valid
	default:
		return router{}, fmt.Errorf(`invalid TLS mode %q; expected "off", "try", "require" or "verify"`, r.TLS)
	}
	kinds := 0
	for _, is := range []bool{r.MX, len(r.Hosts) > 0, len(r.HostOptions.Upstreams) > 0, r.Accept != "", r.Redirect != nil} {
		if is {
			kinds++
		}
	}
	if kinds != 1 && !r.onlyJournals() {
		return router{}, errors.New(`exactly one of "hosts", "upstreams", "mx", "accept" and "redirect" must be set`)
	}
	if err := errors.Join(r.HostOptions.validate(), r.Affix.validate()); err != nil {
		return router{}, err
	}
	checked := router{Router: r, tlsUnset: tlsUnset}
	for _, group := range r.Hosts {
		if r.HostOptions.Templates.hasTemplates(r.Hosts...) {
			break // evalHostTemplates resolves them per recipient
		}
		endpoints, err := parseGroup(group, r.Port)
		if err != nil {
			return router{}, err
		}
		checked.groups = append(checked.groups, endpoints)
	}
	var err error
	checked.fallback, err = parseFallback(&r)
	if err != nil {
		return router{}, err
	}
	checked.upstreams, err = parseUpstreams(&r)
	if err != nil {
		return router{}, err
	}
	checked.setTLSAndKey()
	checked.nextHops = checked.describeNextHops()
	return checked, nil
}
