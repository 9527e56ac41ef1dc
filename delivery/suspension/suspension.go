package suspension

import (
	"cmp"
	"encoding/json"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"quorumta/delivery/site"
	"quorumta/internal/netutil"
	"quorumta/mail"
)

// Subject is the kind of thing that a suspension applies to.
type Subject string

// The subjects.
const (
	SubjectSite   Subject = "site"   // by destination key, host name or host:port
	SubjectSender Subject = "sender" // an address, or a domain with its subdomains
	SubjectDomain Subject = "domain" // the recipient's domain
	SubjectLogin  Subject = "login"
	// SubjectApplication takes the text form of a mail.Application.
	SubjectApplication Subject = "application"
)

// Subjects lists all subjects.
var Subjects = []Subject{SubjectSite, SubjectSender, SubjectDomain, SubjectLogin, SubjectApplication}

// The key prefixes of the shared entries.
const (
	SuspensionPrefix = "suspend/"
	ThrottlePrefix   = "learnt/"
	// ReroutePrefix is followed by a domain, and HopReroutePrefix by a name for netutil.NextHopMatches. The value is a
	// space-separated list of hosts.
	ReroutePrefix    = "reroute/"
	HopReroutePrefix = ReroutePrefix + "hop/"
)

// Key returns the key of the shared entry that suspends name.
func Key(s Subject, name string) string {
	return SuspensionPrefix + string(s) + "/" + CanonicalName(s, name)
}

// CanonicalName returns the canonical form of name: normalized for a sender, domain or login, and otherwise lowercase
// without a trailing dot or the brackets that a host may have in the configuration. It is "" for an invalid
// application.
func CanonicalName(s Subject, name string) string {
	switch s {
	case SubjectSender, SubjectDomain:
		return mail.Fold(name)
	case SubjectLogin:
		return mail.FoldLogin(name)
	case SubjectApplication:
		a, _ := mail.ParseApplication(name) // the zero value on error
		return a.String()
	}
	name = strings.ToLower(name)
	if strings.ContainsAny(name, " ,|") { // a destination key
		return strings.TrimSuffix(name, ".")
	}
	if host, port, err := net.SplitHostPort(name); err == nil {
		return net.JoinHostPort(strings.TrimSuffix(host, "."), port)
	}
	return strings.TrimSuffix(strings.Trim(name, "[]"), ".")
}

// ParseKey is the inverse of Key and ApplicationKey.
func ParseKey(key string) (s Subject, name string, ok bool) {
	rest, ok := strings.CutPrefix(key, SuspensionPrefix)
	subject, name, found := strings.Cut(rest, "/")
	subject, isPersonal := strings.CutSuffix(subject, personalSuffix)
	if isPersonal {
		_, name, found = strings.Cut(name, "/")
	}
	subject = strings.TrimPrefix(subject, pausedPrefix)
	for _, s := range Subjects {
		if ok && found && string(s) == subject && name != "" {
			return s, name, true
		}
	}
	return "", "", false
}

// Throttle is an adaptive throttling action for a destination.
type Throttle struct {
	Site string `json:"site"`
	// Rule and Pattern identify the rule that matched Reply.
	Rule    string `json:"rule"`
	Pattern string `json:"pattern"`
	Reply   string `json:"reply"`
	// Suspend pauses the destination, Connections caps its connections, Factor scales its rates, and Pool
	// replaces its source address pool. Zero values have no effect.
	Suspend     bool    `json:"suspend,omitempty"`
	Connections int     `json:"connections,omitempty"`
	Factor      float64 `json:"factor,omitempty"`
	Pool        string  `json:"pool,omitempty"`
	// Scale multiplies the provider's limits. Avoid is a pool address not to send from.
	Scale float64 `json:"scale,omitempty"`
	Avoid string  `json:"avoid,omitempty"`
	// Node is the node whose own address the reply was about, or "" if the throttle applies to all nodes.
	Node string `json:"node,omitempty"`
	// Until is when the action expires.
	Until time.Time `json:"-"`
}

// Key returns the key of the throttle's shared entry. A later throttle of the same kind replaces an earlier one.
func (l *Throttle) Key() string {
	site := l.Site
	if len(site) > 400 { // keys are limited in length
		site = site[:400]
	}
	if l.Avoid != "" { // several addresses can be avoided at once
		site = l.Avoid + "/" + site
	}
	if l.Node != "" {
		site = l.Node + "/" + site
	}
	return ThrottlePrefix + l.Kind() + "/" + site
}

// Kind returns the kind of throttle: suspend, connections, pool, scale, avoid or slow.
func (l *Throttle) Kind() string {
	switch {
	case l.Suspend:
		return "suspend"
	case l.Connections > 0:
		return "connections"
	case l.Pool != "":
		return "pool"
	case l.Scale > 0:
		return "scale"
	case l.Avoid != "":
		return "avoid"
	}
	return "slow"
}

// Value returns the throttle as JSON, the value of its shared entry.
func (l *Throttle) Value() string {
	b, _ := json.Marshal(l) // plain fields cannot fail
	return string(b)
}

// Entry is a shared key-value entry with its expiry.
type Entry struct {
	Key, Value string
	Until      time.Time
}

// table is an immutable index of the shared entries. about holds the expiry of each suspension, which is zero
// for never.
type table struct {
	expiries map[Subject]map[string]time.Time
	// applicationKeys holds, for each application in expiries, the key of the suspension or pause that ends last.
	applicationKeys map[string]string
	// throttles holds the adaptive throttling actions by destination key.
	throttles map[string][]Throttle
	// reroutes holds the routing overrides by domain, and hopReroutes those of next hops.
	reroutes    map[string]Entry
	hopReroutes []Entry
	// addresses holds the expiries of the suspensions of destinations that use a pool, by site.AddressKey.
	addresses map[string][]time.Time
}

// List holds the current suspensions, throttles and routing overrides. While it is empty, a query costs one
// atomic load. It is safe for concurrent use.
type List struct {
	current atomic.Pointer[table]
	// node is this node's name. It is set before first use.
	node string
	// domains are the relay's own domains, in which user@domain and user are the same login. It is set before
	// first use.
	domains []string
	// accounts, unless nil, returns all known names of a login's account.
	accounts func(login string) []string
}

// Set replaces the contents of the list with entries. It returns the earliest expiry, or the zero time if none
// expires.
func (ls *List) Set(entries []Entry) (nextExpiry time.Time) {
	updated := &table{
		expiries: map[Subject]map[string]time.Time{}, throttles: map[string][]Throttle{}, reroutes: map[string]Entry{}, addresses: map[string][]time.Time{},
		applicationKeys: map[string]string{},
	}
	for _, entry := range entries {
		switch s, name, ok := ParseKey(entry.Key); {
		case ok:
			updated.addSuspension(s, name, entry)
		case strings.HasPrefix(entry.Key, ThrottlePrefix):
			var throttle Throttle
			if json.Unmarshal([]byte(entry.Value), &throttle) != nil || throttle.Site == "" {
				continue // written by another version
			}
			throttle.Until = entry.Until
			updated.throttles[throttle.Site] = append(updated.throttles[throttle.Site], throttle)
			if throttle.Suspend {
				updated.indexAddress(throttle.Site, entry.Until)
			}
		case strings.HasPrefix(entry.Key, HopReroutePrefix):
			updated.hopReroutes = append(updated.hopReroutes, entry)
		case strings.HasPrefix(entry.Key, ReroutePrefix):
			updated.reroutes[strings.TrimPrefix(entry.Key, ReroutePrefix)] = entry
		default:
			continue
		}
		if !entry.Until.IsZero() && (nextExpiry.IsZero() || entry.Until.Before(nextExpiry)) {
			nextExpiry = entry.Until
		}
	}
	for key, throttles := range updated.throttles {
		updated.throttles[key] = applicableThrottles(throttles, ls.node)
	}
	// A key is longer than its host and port, and these than the host alone, so the most specific name comes first.
	slices.SortFunc(updated.hopReroutes, func(a, b Entry) int { return cmp.Or(len(b.Key)-len(a.Key), strings.Compare(a.Key, b.Key)) })
	if len(updated.expiries)+len(updated.throttles)+len(updated.reroutes)+len(updated.hopReroutes) == 0 {
		updated = nil
	}
	ls.current.Store(updated)
	return nextExpiry
}

// addSuspension indexes a suspension. Of several for the same name, the one that ends last counts.
func (t *table) addSuspension(s Subject, name string, entry Entry) {
	if s == SubjectSite {
		t.indexAddress(name, entry.Until)
	}
	if t.expiries[s] == nil {
		t.expiries[s] = map[string]time.Time{}
	}
	name = CanonicalName(s, name)
	until, exists := t.expiries[s][name]
	if exists && (until.IsZero() || (!entry.Until.IsZero() && !entry.Until.After(until))) {
		return
	}
	t.expiries[s][name] = entry.Until
	if s == SubjectApplication {
		t.applicationKeys[name] = entry.Key
	}
}

// indexAddress adds the suspension of a destination to t.addresses if the destination uses a pool.
func (t *table) indexAddress(key string, until time.Time) {
	key = site.AddressKey(key)
	if key != "" {
		t.addresses[key] = append(t.addresses[key], until)
	}
}

// addressSuspended reports whether a destination with the given site.AddressKey is suspended.
func (ls *List) addressSuspended(key string, now time.Time) bool {
	o := ls.current.Load()
	return o != nil && slices.ContainsFunc(o.addresses[key], func(until time.Time) bool { return until.IsZero() || now.Before(until) })
}

// IsEmpty reports whether the list is empty.
func (ls *List) IsEmpty() bool { return ls.current.Load() == nil }

// throttledSites returns the number of destinations that have throttles.
func (ls *List) throttledSites() int {
	if o := ls.current.Load(); o != nil {
		return len(o.throttles)
	}
	return 0
}

// suspends reports whether name has an unexpired suspension.
func (t *table) suspends(s Subject, name string, now time.Time) bool {
	if len(t.expiries[s]) == 0 {
		return false
	}
	until, ok := t.expiries[s][CanonicalName(s, name)]
	return ok && (until.IsZero() || now.Before(until))
}

// ApplicationSuspensionKey returns the key of the application's suspension or pause that ends last, or "".
func (ls *List) ApplicationSuspensionKey(a mail.Application, now time.Time) (key string) {
	current := ls.current.Load()
	if current == nil || len(current.applicationKeys) == 0 || !current.suspends(SubjectApplication, a.String(), now) {
		return ""
	}
	return current.applicationKeys[a.String()]
}

// MailSuspensionKey returns the key of a suspension of the sender, login or recipient domain, or "" if there is none.
func (ls *List) MailSuspensionKey(sender mail.Address, login, domain string, now time.Time) (key string) {
	current := ls.current.Load()
	if current == nil {
		return ""
	}
	if login != "" {
		if name := ls.suspendedLogin(current, login, now); name != "" {
			return Key(SubjectLogin, name)
		}
	}
	switch {
	case current.suspends(SubjectDomain, domain, now):
		return Key(SubjectDomain, domain)
	case sender.Domain == "":
		return ""
	case current.suspends(SubjectSender, sender.String(), now):
		return Key(SubjectSender, sender.String())
	case len(current.expiries[SubjectSender]) == 0:
		return ""
	}
	// As in a search, a domain includes its subdomains, unless it has a single label.
	for name := mail.Fold(sender.Domain); ; {
		if current.suspends(SubjectSender, name, now) {
			return Key(SubjectSender, name)
		}
		_, name, _ = strings.Cut(name, ".")
		if !strings.Contains(name, ".") {
			return ""
		}
	}
}

// suspendedLogin returns the name under which login is suspended, checking its equivalent names too, or "".
func (ls *List) suspendedLogin(o *table, login string, now time.Time) string {
	if o.suspends(SubjectLogin, login, now) {
		return login
	}
	if len(o.expiries[SubjectLogin]) > 0 && ls.accounts != nil {
		for _, other := range ls.accounts(login) {
			if o.suspends(SubjectLogin, other, now) {
				return other
			}
		}
	}
	// In our own domains, "name" and "name@domain" are the same login.
	name, loginDomain, hasDomain := strings.Cut(CanonicalName(SubjectLogin, login), "@")
	for _, domain := range ls.domains {
		other := name
		if !hasDomain {
			other = name + "@" + domain
		}
		if (!hasDomain || loginDomain == domain) && o.suspends(SubjectLogin, other, now) {
			return other
		}
	}
	return ""
}

// SiteSuspensionKey returns the key of the suspension or throttle that pauses a destination, matched by its key or host
// names, or "" if there is none.
func (ls *List) SiteSuspensionKey(key string, hosts []string, now time.Time) (by string) {
	o := ls.current.Load()
	if o == nil {
		return ""
	}
	for _, l := range o.throttles[key] {
		if l.Suspend && now.Before(l.Until) {
			return l.Key()
		}
	}
	return o.siteSuspension(key, hosts, now)
}

// siteSuspension returns the key of an operator's suspension of a destination, or "". t may be nil.
func (t *table) siteSuspension(key string, hosts []string, now time.Time) string {
	if t == nil {
		return ""
	}
	for _, h := range hosts {
		if t.suspends(SubjectSite, h, now) {
			return Key(SubjectSite, h)
		}
	}
	if t.suspends(SubjectSite, key, now) {
		return Key(SubjectSite, key)
	}
	return ""
}

// Throttles returns the unexpired throttles for a destination key.
func (ls *List) Throttles(key string, now time.Time) []Throttle {
	o := ls.current.Load()
	if o == nil {
		return nil
	}
	var list []Throttle
	for _, l := range o.throttles[key] {
		if now.Before(l.Until) {
			list = append(list, l)
		}
	}
	return list
}

// OverrideHosts returns the hosts of the routing override for domain, or nil if there is none.
func (ls *List) OverrideHosts(domain string, now time.Time) []string {
	o := ls.current.Load()
	if o == nil || len(o.reroutes) == 0 {
		return nil
	}
	if n, ok := o.reroutes[mail.Fold(domain)]; ok && (n.Until.IsZero() || now.Before(n.Until)) {
		return strings.Fields(n.Value)
	}
	return nil
}

// hopOverrideHosts returns the hosts of the routing override for one of the next hops that findHops returns, or nil if
// there is none. It calls findHops only if a next hop is rerouted. known is false if findHops has failed.
func (ls *List) hopOverrideHosts(findHops func() ([]string, bool), now time.Time) (hosts []string, known bool) {
	o := ls.current.Load()
	if o == nil || len(o.hopReroutes) == 0 {
		return nil, true
	}
	hops, known := findHops()
	for _, n := range o.hopReroutes {
		matches := func(hop string) bool { return netutil.NextHopMatches(hop, strings.TrimPrefix(n.Key, HopReroutePrefix)) }
		if (n.Until.IsZero() || now.Before(n.Until)) && slices.ContainsFunc(hops, matches) {
			return strings.Fields(n.Value), true
		}
	}
	return nil, known
}
