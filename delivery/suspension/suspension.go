package suspension

import (
	"encoding/json"
	"strings"
	"sync/atomic"
	"time"

	"quorumta/mail"
)

// Subject is what an order is about.
type Subject string

// The subjects.
const (
	OfSite   Subject = "site"   // by its key, or a host's name
	OfSender Subject = "sender" // an address, or all of a domain
	OfDomain Subject = "domain" // the recipient's
	OfLogin  Subject = "login"
)

// Subjects are all of them.
var Subjects = []Subject{OfSite, OfSender, OfDomain, OfLogin}

// The prefixes of the notes' keys.
const (
	Suspensions = "suspend/"
	Lessons     = "learnt/"
	// Reroutes have a domain behind them, and hosts as their value, with blanks between.
	Reroutes = "reroute/"
)

// Key is the key of the note that suspends.
func Key(s Subject, name string) string {
	return Suspensions + string(s) + "/" + Name(s, name)
}

// Name is a name as orders have it: that of a sender, a domain or a login in the one form
// of all its spellings, the others in lower case.
func Name(s Subject, name string) string {
	switch s {
	case OfSender, OfDomain:
		return mail.Fold(name)
	case OfLogin:
		return mail.FoldLogin(name)
	}
	return strings.ToLower(strings.TrimSuffix(name, "."))
}

// Parse is the inverse of Key.
func Parse(key string) (s Subject, name string, ok bool) {
	rest, ok := strings.CutPrefix(key, Suspensions)
	subject, name, found := strings.Cut(rest, "/")
	for _, s := range Subjects {
		if ok && found && string(s) == subject && name != "" {
			return s, name, true
		}
	}
	return "", "", false
}

// Lesson is what was learnt about a site.
type Lesson struct {
	Site string `json:"site"`
	// Rule and Pattern say by what, Reply what was answered.
	Rule    string `json:"rule"`
	Pattern string `json:"pattern"`
	Reply   string `json:"reply"`
	// Suspend has its mail wait; Connections is the most that it gets, Factor
	// what its rates are multiplied with, Pool what its mail leaves from. 0 and "":
	// it says nothing of that.
	Suspend     bool    `json:"suspend,omitempty"`
	Connections int     `json:"connections,omitempty"`
	Factor      float64 `json:"factor,omitempty"`
	Pool        string  `json:"pool,omitempty"`
	// Scale is what the limits of its provider are multiplied with. Avoid is the address of a
	// pool that its mail is not to leave from.
	Scale float64 `json:"scale,omitempty"`
	Avoid string  `json:"avoid,omitempty"`
	// Until is when it is over.
	Until time.Time `json:"-"`
}

// Key is the note's: a later lesson of the same sort replaces an earlier one.
func (l *Lesson) Key() string {
	site := l.Site
	if len(site) > 400 { // what a note's key has room for
		site = site[:400]
	}
	if l.Avoid != "" { // there may be several
		site = l.Avoid + "/" + site
	}
	return Lessons + l.Sort() + "/" + site
}

// Sort is suspend, connections, pool, scale, avoid or slow.
func (l *Lesson) Sort() string {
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

// Value is the note's.
func (l *Lesson) Value() string {
	b, _ := json.Marshal(l) // of plain fields
	return string(b)
}

// Note is a note, as far as orders look at it.
type Note struct {
	Key, Value string
	Until      time.Time
}

// table are the notes, by what they are about. The value is when they end; the
// zero time: never.
type table struct {
	about map[Subject]map[string]time.Time
	// lessons are those about a site.
	lessons map[string][]Lesson
	// reroutes are the notes by the domains whose mail goes to other hosts.
	reroutes map[string]Note
}

// List is the orders that are known; safe for concurrent use. While there are
// none, asking costs one atomic load.
type List struct {
	now atomic.Pointer[table]
	// domains are the relay's: a login there is the same as without them. They are set before the first use.
	domains []string
	// accounts are all names of a login's account, as far as is known; nil: none is.
	accounts func(login string) []string
}

// Set replaces all orders by those in the notes, and says when the first of them
// ends; the zero time: none does.
func (b *List) Set(notes []Note) (ends time.Time) {
	o := &table{about: map[Subject]map[string]time.Time{}, lessons: map[string][]Lesson{}, reroutes: map[string]Note{}}
	for _, n := range notes {
		switch s, name, ok := Parse(n.Key); {
		case ok:
			if o.about[s] == nil {
				o.about[s] = map[string]time.Time{}
			}
			o.about[s][Name(s, name)] = n.Until
		case strings.HasPrefix(n.Key, Lessons):
			var l Lesson
			if json.Unmarshal([]byte(n.Value), &l) != nil || l.Site == "" {
				continue // of another version
			}
			l.Until = n.Until
			o.lessons[l.Site] = append(o.lessons[l.Site], l)
		case strings.HasPrefix(n.Key, Reroutes):
			o.reroutes[strings.TrimPrefix(n.Key, Reroutes)] = n
		default:
			continue
		}
		if !n.Until.IsZero() && (ends.IsZero() || n.Until.Before(ends)) {
			ends = n.Until
		}
	}
	if len(o.about)+len(o.lessons)+len(o.reroutes) == 0 {
		o = nil
	}
	b.now.Store(o)
	return ends
}

// None reports whether there are no orders at all.
func (b *List) None() bool { return b.now.Load() == nil }

// taught counts the sites of which something was learnt.
func (b *List) taught() int {
	if o := b.now.Load(); o != nil {
		return len(o.lessons)
	}
	return 0
}

func (o *table) suspends(s Subject, name string, now time.Time) bool {
	if len(o.about[s]) == 0 {
		return false
	}
	until, ok := o.about[s][Name(s, name)]
	return ok && (until.IsZero() || now.Before(until))
}

// Mail is the key of the order by which mail of the sender and login to a domain
// is to wait; "": by none.
func (b *List) Mail(sender mail.Address, login, domain string, now time.Time) (key string) {
	o := b.now.Load()
	if o == nil {
		return ""
	}
	if login != "" {
		if name := b.login(o, login, now); name != "" {
			return Key(OfLogin, name)
		}
	}
	switch {
	case o.suspends(OfDomain, domain, now):
		key = Key(OfDomain, domain)
	case sender.Domain == "":
	case o.suspends(OfSender, sender.String(), now):
		key = Key(OfSender, sender.String())
	case o.suspends(OfSender, sender.Domain, now):
		key = Key(OfSender, sender.Domain)
	}
	return key
}

// login is the name under which a login is suspended; "" where it is not.
func (b *List) login(o *table, login string, now time.Time) string {
	if o.suspends(OfLogin, login, now) {
		return login
	}
	if len(o.about[OfLogin]) > 0 && b.accounts != nil {
		for _, other := range b.accounts(login) {
			if o.suspends(OfLogin, other, now) {
				return other
			}
		}
	}
	name, at, whole := strings.Cut(Name(OfLogin, login), "@")
	for _, domain := range b.domains {
		other := name
		if !whole {
			other = name + "@" + domain
		}
		if (!whole || at == domain) && o.suspends(OfLogin, other, now) {
			return other
		}
	}
	return ""
}

// Site is the key of the order, or of the lesson, by which the mail of a site is
// to wait, by its key or the name of one of its hosts; "": by none.
func (b *List) Site(key string, hosts []string, now time.Time) (by string) {
	o := b.now.Load()
	if o == nil {
		return ""
	}
	for _, l := range o.lessons[key] {
		if l.Suspend && now.Before(l.Until) {
			return l.Key()
		}
	}
	for _, h := range hosts {
		if o.suspends(OfSite, h, now) {
			return Key(OfSite, h)
		}
	}
	if o.suspends(OfSite, key, now) {
		return Key(OfSite, key)
	}
	return ""
}

// Lessons are what was learnt about a site and is not over.
func (b *List) Lessons(key string, now time.Time) []Lesson {
	o := b.now.Load()
	if o == nil {
		return nil
	}
	var list []Lesson
	for _, l := range o.lessons[key] {
		if now.Before(l.Until) {
			list = append(list, l)
		}
	}
	return list
}

// Hosts are those by which an operator wants the mail of a domain to go; nil: the routers say.
func (b *List) Hosts(domain string, now time.Time) []string {
	o := b.now.Load()
	if o == nil || len(o.reroutes) == 0 {
		return nil
	}
	if n, ok := o.reroutes[mail.Fold(domain)]; ok && (n.Until.IsZero() || now.Before(n.Until)) {
		return strings.Fields(n.Value)
	}
	return nil
}
