package egress

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/internal/policy"
	"quorumta/mail"
)

// Settings are how mail leaves by a transport. The zero Settings leave it to the
// system.
type Settings struct {
	// Helo is what we say in EHLO; nil, or an empty result, means the node's
	// host name, or that of the pool's address.
	Helo *policy.Text
	// Source is the address that connections come from; nil, or an empty
	// result, means the system's choice.
	Source *policy.Text
	// Pool names one of Pools, which gives address and name; nil, or an empty
	// result, means none.
	Pool  *policy.Text
	Pools map[string]Pool
	// Logins are tried in order: the first whose condition holds is used.
	Logins []Login
	Family Family
	Socks  []Socks
	Proxy  Proxy
	TLS    TLS
	// Connect is how long a connection may take; 0 means the site's.
	Connect time.Duration
	Limits  Limits
	Convert Convert
	// Silent leaves out TCP's own keep-alive.
	Silent bool
	// Node is our name, as pools know it; Local tells which addresses it has,
	// nil: all.
	Node  string
	Local func(netip.Addr) bool
}

// Limits are what connections are used for.
type Limits struct {
	// Messages is the most that a connection carries, Recipients the most in a
	// transaction; 0 leaves it to the server and to the limits of delivery.
	Messages, Recipients int
	// OneDomain has a transaction name recipients of one domain only.
	OneDomain bool
}

// Way is how the mail of one recipient leaves. It is not to be changed.
type Way struct {
	*Settings
	// Key tells ways apart, but for the transport: "" where nothing depends on
	// the recipient.
	Key string
	// Name is what we say in EHLO; "" means the node's host name.
	Name string
	// From4 and From6 are the addresses that connections come from, by family;
	// both unset: whichever the system chooses. Where only one is set, only
	// hosts of that family are reached.
	From4, From6 netip.Addr
	// Pooled is the pool's address that they are of; nil without a pool.
	Pooled *Address
	// Login is who logs in, at the first host that has a login; nil: nobody.
	Login *Login
	// byHost has the logins where they are not the same at all hosts.
	byHost map[string]*Login
}

// ErrNoAddress: the node has no address of a pool, or not the one asked for.
var ErrNoAddress = errors.New("no source IP address is available for the outbound connection")

// Way is what the settings come to for a recipient. What hangs on chance hangs
// on the message alone, so that each attempt of it comes from the same address
// as long as that is there: servers that greylist look at it.
func (s *Settings) Way(f *policy.Facts, id mail.MessageID, c Choice) (*Way, error) {
	w := &Way{Settings: s}
	if c.Pool == "" || s.fromPool(w, c.Pool, id, c) != nil {
		if err := s.from(w, f, id, c); err != nil {
			return nil, err
		}
	}
	helo, err := s.Helo.Eval(f)
	if err != nil {
		return nil, fmt.Errorf("helo: %w", err)
	}
	if helo != "" {
		if !Heloable(helo) {
			return nil, fmt.Errorf("helo: %q is neither a host name nor an address literal", helo)
		}
		w.Name = helo
		w.Key += " helo=" + helo
	}
	if err := s.logins(w, f); err != nil {
		return nil, fmt.Errorf("auth: %w", err)
	}
	return w, nil
}

// logins finds who logs in at the hosts of the facts. Where that is the same at all of them, the
// key does not name the hosts, so that a site stays one while they change.
func (s *Settings) logins(w *Way, f *policy.Facts) (err error) {
	var key string
	if len(f.Hosts) < 2 || !slices.ContainsFunc(s.Logins, func(l Login) bool { return l.PerHost }) {
		w.Login, key, err = s.login(f)
		w.Key += key
		return err
	}
	byHost, named, alike := map[string]*Login{}, "", true
	for i, host := range slices.Sorted(slices.Values(f.Hosts)) {
		alone := *f
		alone.Hosts = []string{host}
		l, own, err := s.login(&alone)
		if err != nil {
			return err
		}
		alike, key = alike && (i == 0 || own == key), own
		if l != nil {
			byHost[host], named = l, named+own+" at "+host
		}
	}
	for _, host := range f.Hosts {
		w.Login = cmp.Or(w.Login, byHost[host])
	}
	if !alike {
		w.byHost, key = byHost, named
	}
	w.Key += key
	return nil
}

// login is the first one whose condition holds, and its part of a way's key; nil where nobody logs in.
func (s *Settings) login(f *policy.Facts) (*Login, string, error) {
	for i := range s.Logins {
		takes, err := s.Logins[i].If.Eval(f)
		if err != nil {
			return nil, "", err
		}
		if !takes {
			continue
		}
		l, apart, err := s.Logins[i].resolve(f)
		if err != nil || l == nil {
			return nil, "", err
		}
		return l, fmt.Sprintf(" auth=%d:%s%s", i, l.User, apart), nil
	}
	return nil, "", nil
}

// LoginAt is who logs in at a host; nil: nobody. The way may be nil.
func (w *Way) LoginAt(host string) *Login {
	switch {
	case w == nil:
		return nil
	case w.byHost != nil:
		return w.byHost[host]
	}
	return w.Login
}

// from finds the addresses to send from.
func (s *Settings) from(w *Way, f *policy.Facts, id mail.MessageID, c Choice) error {
	name, err := s.Pool.Eval(f)
	if err != nil {
		return fmt.Errorf("pool: %w", err)
	}
	if name != "" {
		return s.fromPool(w, name, id, c)
	}
	text, err := s.Source.Eval(f)
	if err != nil || text == "" {
		return err
	}
	addr, err := netip.ParseAddr(text)
	if err != nil {
		return fmt.Errorf("source: %q is not an address", text)
	}
	if !s.has(addr) {
		return fmt.Errorf("%w: %s is not an address of node %s", ErrNoAddress, addr, s.Node)
	}
	w.comesFrom(addr)
	w.Key = " from=" + addr.String()
	return nil
}

func (s *Settings) fromPool(w *Way, name string, id mail.MessageID, c Choice) error {
	pool, ok := s.Pools[name]
	if !ok {
		return fmt.Errorf("unknown pool %s", name)
	}
	chosen := pool.pick(id, c, func(a *Address) bool {
		for _, addr := range a.Addrs {
			if !s.has(addr) {
				return false
			}
		}
		return a.on(s.Node)
	})
	if chosen == nil {
		return fmt.Errorf("%w: node %s has no address in pool %s", ErrNoAddress, s.Node, name)
	}
	for _, addr := range chosen.Addrs {
		w.comesFrom(addr)
	}
	w.Name, w.Pooled = chosen.Helo, chosen
	w.Key = " pool=" + name + "/" + chosen.Name
	return nil
}

func (w *Way) comesFrom(addr netip.Addr) {
	if addr = addr.Unmap(); addr.Is4() {
		w.From4 = addr
	} else {
		w.From6 = addr
	}
}

// has reports whether connections can come from an address: behind a proxy that
// makes them it need not be ours.
func (s *Settings) has(addr netip.Addr) bool {
	return s.Local == nil || s.Proxy.Server.IsValid() || s.Local(addr)
}

// source is the address that connections to another come from.
func (w *Way) source(to netip.Addr) netip.Addr {
	if to.Unmap().Is4() {
		return w.From4
	}
	return w.From6
}

// Heloable reports whether a name can stand in EHLO: a host name or an address
// literal (RFC 5321, section 4.1.1.1).
func Heloable(name string) bool {
	if literal, ok := strings.CutPrefix(name, "["); ok {
		literal = strings.TrimPrefix(strings.TrimSuffix(literal, "]"), "IPv6:")
		_, err := netip.ParseAddr(literal)
		return err == nil && strings.HasSuffix(name, "]")
	}
	odd := func(r rune) bool {
		return r != '.' && r != '-' && r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}
	return name != "" && len(name) <= 253 && !strings.ContainsFunc(name, odd) && !strings.Contains("."+name+".", "..")
}
