package egress

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/policy"
)

// Settings are the egress settings of a transport. The zero value uses the system defaults.
type Settings struct {
	// Helo yields the EHLO name. If it is nil or yields "", the name of the pool address or of the node is
	// used.
	Helo *policy.Text
	// Source yields the source IP address. If it is nil or yields "", the system chooses.
	Source *policy.Text
	// Pool yields the name of one of Pools, which supplies the source address and EHLO name. If it is nil or
	// yields "", no pool is used.
	Pool  *policy.Text
	Pools map[string]Pool
	// Logins are checked in order, and the first whose hosts and condition match is used.
	Logins []Login
	Family Family
	Socks  []Socks
	Proxy  Proxy
	TLS    TLS
	// ConnectTimeout is the connection timeout; 0 means the destination's default.
	ConnectTimeout time.Duration
	Limits         Limits
	Convert        Conversion
	// DisableKeepAlive disables TCP keep-alive.
	DisableKeepAlive bool
	// Node is this node's name, as used in Address.Nodes. IsLocalAddr reports whether the node has an IP address;
	// nil means it has all.
	Node        string
	IsLocalAddr func(netip.Addr) bool
}

// Limits restrict the use of each connection.
type Limits struct {
	// Messages is the maximum number of messages per connection, and Recipients of recipients per transaction.
	// With 0, only the server's limits and the delivery limits apply.
	Messages, Recipients int
	// OneDomain restricts each transaction to recipients of one domain.
	OneDomain bool
}

// Config is a transport's Settings evaluated for one recipient. It must not be modified.
type Config struct {
	*Settings
	// Key distinguishes the Ways of one transport. It is "" if no source address, EHLO name or login was
	// selected.
	Key string
	// HeloName is the EHLO name; "" means the node's host name.
	HeloName string
	// Source4 and Source6 are the source addresses for each family. If both are unset, the system chooses. If only
	// one is set, only hosts of that family are reachable.
	Source4, Source6 netip.Addr
	// PoolAddress is the chosen pool address, or nil without a pool.
	PoolAddress *Address
	// HasFallback is set if PoolAddress is being warmed up and this node has an established address in the same pool.
	HasFallback bool
	// Login is the login for the first host that has one, or nil.
	Login *Login
	// withholdsLogin is set if a login is not used because the hosts were found through MX records.
	withholdsLogin bool
	// byHost holds the login for each host, if logins are selected per host. Port 0 stands for any port.
	byHost map[hostPort]*Login
}

// WithoutExpressions returns what a connection needs of cfg, which may be nil. Unlike cfg, the result does not keep the
// lookup tables of a replaced configuration in memory.
func (cfg *Config) WithoutExpressions() *Config {
	if cfg == nil || cfg.Settings == nil || (cfg.Helo == nil && cfg.Source == nil && cfg.Pool == nil && cfg.Logins == nil) {
		return cfg
	}
	settings := *cfg.Settings
	settings.Helo = nil
	settings.Source = nil
	settings.Pool = nil
	settings.Logins = nil
	plain := *cfg
	plain.Settings = &settings
	plain.Login = cfg.Login.withoutExpressions()
	plain.byHost = maps.Clone(cfg.byHost)
	for at, login := range plain.byHost {
		plain.byHost[at] = login.withoutExpressions()
	}
	return &plain
}

// PoolKey starts the part of Config.Key that names a pool address.
const PoolKey = " pool="

// ErrNoAddress means that this node has neither the configured source address nor any address of the pool.
var ErrNoAddress = errors.New("no source IP address is available for the outbound connection")

// Evaluate evaluates the settings for a recipient. The choice of pool address is a hash of the message ID, so every
// attempt uses the same source address while it is available, which greylisting servers require.
func (s *Settings) Evaluate(f *policy.Input, id mail.MessageID, c Choice) (*Config, error) {
	cfg := &Config{Settings: s}
	if c.Pool == "" || s.selectFromPool(cfg, c.Pool, id, c) != nil {
		if err := s.selectSource(cfg, f, id, c); err != nil {
			return nil, err
		}
	}
	helo, err := s.Helo.Eval(f)
	if err != nil {
		return nil, fmt.Errorf("cannot determine the HELO name: %w", err)
	}
	if helo != "" {
		if !IsValidHelo(helo) {
			return nil, fmt.Errorf("the HELO name %q is neither a host name nor an address literal", helo)
		}
		cfg.HeloName = helo
		cfg.Key += " helo=" + helo
	}
	if err := s.selectLogins(cfg, f, &c); err != nil {
		return nil, fmt.Errorf("cannot select the relay credentials: %w", err)
	}
	return cfg, nil
}

// selectSource sets the source addresses of cfg from the Pool expression or, failing that, the Source
// expression.
func (s *Settings) selectSource(cfg *Config, f *policy.Input, id mail.MessageID, c Choice) error {
	name, err := s.Pool.Eval(f)
	if err != nil {
		return fmt.Errorf("cannot select the source address pool: %w", err)
	}
	if name != "" {
		return s.selectFromPool(cfg, name, id, c)
	}
	text, err := s.Source.Eval(f)
	if err != nil || text == "" {
		return err
	}
	addr, err := netip.ParseAddr(text)
	if err != nil {
		return fmt.Errorf("the source address %q is not an IP address", text)
	}
	if !s.canSendFrom(addr) {
		return fmt.Errorf("%w: %s is not an address of node %s", ErrNoAddress, addr, s.Node)
	}
	cfg.setSource(addr)
	cfg.Key = " from=" + addr.String()
	return nil
}

// selectFromPool sets the source addresses, EHLO name and key of cfg from an address of the named pool.
func (s *Settings) selectFromPool(cfg *Config, name string, id mail.MessageID, c Choice) error {
	pool, ok := s.Pools[name]
	if !ok {
		return fmt.Errorf("unknown source address pool %q", name)
	}
	usable := func(a *Address) bool {
		return a.allowedOn(s.Node) && !slices.ContainsFunc(a.Addrs, func(addr netip.Addr) bool { return !s.canSendFrom(addr) })
	}
	key := func(a *Address) string { return PoolKey + name + "/" + a.Name }
	// Avoid paused warm-up addresses, unless no other address is usable.
	chosen := pool.pick(id, c, func(a *Address) bool {
		return usable(a) && (a.WarmUp == nil || c.IsPaused == nil || !c.IsPaused(key(a)))
	})
	if chosen == nil {
		chosen = pool.pick(id, c, usable)
	}
	if chosen == nil {
		return fmt.Errorf("%w: node %s has no address in pool %s", ErrNoAddress, s.Node, name)
	}
	for _, addr := range chosen.Addrs {
		cfg.setSource(addr)
	}
	cfg.HeloName = chosen.Helo
	cfg.PoolAddress = chosen
	cfg.Key = key(chosen)
	cfg.HasFallback = chosen.WarmUp != nil && slices.ContainsFunc(pool.Addresses, func(a Address) bool { return a.WarmUp == nil && usable(&a) })
	return nil
}

// setSource sets addr as the source address for its family.
func (cfg *Config) setSource(addr netip.Addr) {
	addr = addr.Unmap()
	if addr.Is4() {
		cfg.Source4 = addr
	} else {
		cfg.Source6 = addr
	}
}

// canSendFrom reports whether addr is usable as a source address. With a PROXY server it need not be local.
func (s *Settings) canSendFrom(addr netip.Addr) bool {
	return s.IsLocalAddr == nil || s.Proxy.Server.IsValid() || s.IsLocalAddr(addr)
}

// source returns the source address for connections to the given address, or the zero Addr if there is none.
func (cfg *Config) source(to netip.Addr) netip.Addr {
	if to.Unmap().Is4() {
		return cfg.Source4
	}
	return cfg.Source6
}

// IsValidHelo reports whether name is valid in EHLO: a host name or an address literal (RFC 5321, section
// 4.1.1.1).
func IsValidHelo(name string) bool {
	if literal, ok := strings.CutPrefix(name, "["); ok {
		literal = strings.TrimPrefix(strings.TrimSuffix(literal, "]"), "IPv6:")
		_, err := netip.ParseAddr(literal)
		return err == nil && strings.HasSuffix(name, "]")
	}
	invalid := func(r rune) bool {
		return r != '.' && r != '-' && r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}
	return name != "" && len(name) <= 253 && !strings.ContainsFunc(name, invalid) && !strings.Contains("."+name+".", "..")
}
