package egress

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"quorumta/internal/netutil"
	"quorumta/policy"
)

// hostPort identifies a server.
type hostPort struct {
	name string
	port uint16
}

// errMixedTokens is returned because a destination holds one access token, which all of its hosts would receive.
var errMixedTokens = errors.New("the hosts of one router cannot use OAuth together with other credentials; list them as the router's upstreams")

// selectLogins sets the logins of cfg for the hosts and extends cfg.Key. If all hosts use the same login, the key
// omits the host names, so that the destination stays the same when its hosts change.
func (s *Settings) selectLogins(cfg *Config, variables *policy.Input, c *Choice) error {
	hosts := c.Hosts
	cfg.withholdsLogin = slices.ContainsFunc(s.Logins, c.withholds)
	perHost := slices.ContainsFunc(s.Logins, func(l Login) bool { return l.PerHost })
	// If no login depends on the host, one lookup serves all hosts.
	if !slices.ContainsFunc(s.Logins, func(l Login) bool { return len(l.Hosts) > 0 }) && (!perHost || len(variables.Hosts) < 2) {
		login, key, err := s.matchLogin(variables, netutil.Host{}, c)
		cfg.Login = login
		cfg.Key += key
		return err
	}
	if hosts == nil {
		for _, name := range variables.Hosts {
			hosts = append(hosts, netutil.Host{Name: name})
		}
	}
	cfg.byHost = map[hostPort]*Login{}
	keys := map[hostPort]string{}
	for _, h := range hosts {
		at := hostPort{h.Name, h.Port}
		input := *variables
		if _, seen := keys[at]; seen {
			continue
		}
		if perHost {
			input.Hosts = []string{h.Name}
		}
		l, key, err := s.matchLogin(&input, h, c)
		if err != nil {
			return err
		}
		if l != nil && cfg.Login != nil && l.OAuth != cfg.Login.OAuth {
			return errMixedTokens
		}
		cfg.Login = cmp.Or(cfg.Login, l)
		cfg.byHost[at] = l
		keys[at] = key
	}
	cfg.Key += joinLoginKeys(keys)
	return nil
}

// joinLoginKeys returns the part of Config.Key for the logins of several hosts.
func joinLoginKeys(keys map[hostPort]string) (joined string) {
	if distinct := slices.Compact(slices.Sorted(maps.Values(keys))); len(distinct) == 1 {
		return distinct[0]
	}
	var parts []string
	for _, at := range slices.SortedFunc(maps.Keys(keys), func(a, b hostPort) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.port, b.port)) }) {
		if keys[at] != "" {
			parts = append(parts, keys[at]+" at "+at.name)
		}
	}
	for _, part := range slices.Compact(parts) {
		joined += part
	}
	return joined
}

// matchLogin returns the first login that applies to f at host h, and its contribution to Config.Key. The login is
// nil if no authentication applies.
func (s *Settings) matchLogin(f *policy.Input, h netutil.Host, c *Choice) (*Login, string, error) {
	for i := range s.Logins {
		if loginHosts := s.Logins[i].Hosts; ((len(loginHosts) > 0 || c.Unlisted) && !netutil.MatchHost(loginHosts, h)) || c.withholds(s.Logins[i]) {
			continue
		}
		matches, err := s.Logins[i].If.Eval(f)
		if err != nil {
			return nil, "", err
		}
		if !matches {
			continue
		}
		l, keySuffix, err := s.Logins[i].resolve(f)
		if err != nil || l == nil {
			return nil, "", err
		}
		return l, fmt.Sprintf(" auth=%d:%s%s", i, l.User, keySuffix), nil
	}
	return nil, "", nil
}

// withholds reports whether a login that names no hosts must not be sent, because the publisher of MX records has chosen
// the hosts. A smarthost that a router names as "domain/mx" is the operator's choice.
func (c *Choice) withholds(l Login) bool {
	isComputedMX := func(h netutil.Host) bool { return h.Template != "" && strings.HasSuffix(h.Alias, "/mx") }
	return len(l.Hosts) == 0 && !l.ByHost && (c.MX || (l.FixedSecret && slices.ContainsFunc(c.Hosts, isComputedMX)))
}

// WithholdsLogin reports whether the transport has credentials that these hosts would get if they were listed. cfg may be
// nil.
func (cfg *Config) WithholdsLogin() bool { return cfg != nil && cfg.withholdsLogin }

// LoginFor returns the login to use at a port of host, or nil. cfg may be nil.
func (cfg *Config) LoginFor(host string, port uint16) *Login {
	switch {
	case cfg == nil:
		return nil
	case cfg.byHost != nil:
		return cmp.Or(cfg.byHost[hostPort{host, port}], cfg.byHost[hostPort{name: host}])
	}
	return cfg.Login
}
