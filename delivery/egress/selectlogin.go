package egress

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"quorumta/internal/policy"
	"quorumta/internal/system/hostpattern"
)

// hostPort identifies a server.
type hostPort struct {
	name string
	port uint16
}

// errMixedTokens is returned because a destination holds one access token, which all of its hosts would receive.
var errMixedTokens = errors.New("the hosts of one router cannot use OAuth together with other credentials; list them as the router's upstreams")

// selectLogins sets the logins of w for the hosts and extends w.Key. If all hosts use the same login, the key
// omits the host names, so that the destination stays the same when its hosts change.
func (s *Settings) selectLogins(w *Way, f *policy.Facts, hosts []hostpattern.Host) error {
	perHost := slices.ContainsFunc(s.Logins, func(l Login) bool { return l.PerHost })
	if !slices.ContainsFunc(s.Logins, func(l Login) bool { return len(l.Hosts) > 0 }) && (!perHost || len(f.Hosts) < 2) {
		login, key, err := s.matchLogin(f, hostpattern.Host{})
		w.Login = login
		w.Key += key
		return err
	}
	if hosts == nil {
		for _, name := range f.Hosts {
			hosts = append(hosts, hostpattern.Host{Name: name})
		}
	}
	w.byHost = map[hostPort]*Login{}
	keys := map[hostPort]string{}
	for _, h := range hosts {
		at := hostPort{h.Name, h.Port}
		facts := *f
		if _, seen := keys[at]; seen {
			continue
		}
		if perHost {
			facts.Hosts = []string{h.Name}
		}
		l, key, err := s.matchLogin(&facts, h)
		if err != nil {
			return err
		}
		if l != nil && w.Login != nil && l.OAuth != w.Login.OAuth {
			return errMixedTokens
		}
		w.Login = cmp.Or(w.Login, l)
		w.byHost[at] = l
		keys[at] = key
	}
	w.Key += joinLoginKeys(keys)
	return nil
}

// joinLoginKeys returns the part of Way.Key for the logins of several hosts.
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

// matchLogin returns the first login that applies to f at host h, and its contribution to Way.Key. The login is
// nil if no authentication applies.
func (s *Settings) matchLogin(f *policy.Facts, h hostpattern.Host) (*Login, string, error) {
	for i := range s.Logins {
		if own := s.Logins[i].Hosts; len(own) > 0 && !hostpattern.Match(own, h) {
			continue
		}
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

// LoginFor returns the login to use at a port of host, or nil. w may be nil.
func (w *Way) LoginFor(host string, port uint16) *Login {
	switch {
	case w == nil:
		return nil
	case w.byHost != nil:
		return cmp.Or(w.byHost[hostPort{host, port}], w.byHost[hostPort{name: host}])
	}
	return w.Login
}

// LoginAt is like LoginFor for a Way that was evaluated without Choice.Hosts, so that ports do not matter.
func (w *Way) LoginAt(host string) *Login { return w.LoginFor(host, 0) }
