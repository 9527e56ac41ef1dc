package dns

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// resolvConfPoll is how often resolv.conf is checked for changes. DHCP rewrites the file, and a relay runs for
// months.
const resolvConfPoll = 10 * time.Second

// queryOptions holds the timeout, attempts and rotate options of resolv.conf(5). A zero field means the
// default.
type queryOptions struct {
	timeout time.Duration
	tries   int
	// rotate makes queries start with each server in turn.
	rotate bool
}

// server is a recursive resolver.
type server struct {
	address string // host:port
	// trusted is set if the server's AD bit is trusted.
	trusted bool
	// ignoresCase is set if the server changes the letter case of names and cannot be queried over TCP.
	ignoresCase bool
}

// servers is the list of resolvers to query. If any is trusted, the untrusted ones are never used. Otherwise
// an attacker who can drop packets could force insecure answers and so disable DANE.
type servers struct {
	path  string // resolv.conf; "" for a fixed list
	trust Trust

	mu        sync.Mutex // guards the fields below
	list      []server
	options   queryOptions
	stamp     fileutil.Stamp // of the loaded file
	checkedAt time.Time
}

// open initializes the list from o.Servers or, if that is empty, from resolv.conf.
func (s *servers) open(o Options) error {
	s.trust = o.Trust
	for _, addr := range o.Servers {
		s.list = append(s.list, newServer(addr, s.trust))
	}
	if len(s.list) > 0 {
		s.list = preferTrusted(s.list)
		return nil
	}
	s.path = o.ResolvConf
	if s.path == "" {
		s.path = "/etc/resolv.conf"
	}
	stamp, err := fileutil.ReadStamp(s.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot find the system's DNS servers (%w); list them in dns.servers", err)
	}
	s.stamp = stamp
	s.checkedAt = time.Now()
	s.list, s.options, err = readServers(s.path, s.trust)
	return err
}

// currentQueryOptions returns the options last read from resolv.conf.
func (s *servers) currentQueryOptions() queryOptions {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.options
}

// current returns the servers, reloading resolv.conf if it has changed. If the file cannot be read, the
// previous list stays in use.
func (s *servers) current(now time.Time) []server {
	s.mu.Lock()
	list := s.list
	stale := s.path != "" && now.Sub(s.checkedAt) >= resolvConfPoll
	if stale {
		s.checkedAt = now // other callers use the old list meanwhile
	}
	s.mu.Unlock()
	if !stale {
		return list
	}
	stamp, err := fileutil.ReadStamp(s.path)
	if err != nil {
		return list
	}
	s.mu.Lock()
	same := stamp == s.stamp
	s.mu.Unlock()
	if same {
		return list
	}
	fresh, opts, err := readServers(s.path, s.trust)
	if err != nil {
		return list
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = fresh
	s.options = opts
	s.stamp = stamp
	return fresh
}

// preferTrusted returns the trusted servers, or all servers if none is trusted.
func preferTrusted(list []server) []server {
	trusted := slices.DeleteFunc(slices.Clone(list), func(s server) bool { return !s.trusted })
	if len(trusted) == 0 {
		return list
	}
	return trusted
}

// newServer returns the server at addr, marked as trusted if the trust setting covers it.
func newServer(addr netip.AddrPort, trust Trust) server {
	trusted := trust == TrustAll || (trust == TrustLoopback && addr.Addr().Unmap().IsLoopback())
	return server{address: addr.String(), trusted: trusted}
}

// Upper limits for the options in resolv.conf, as in the C library.
const (
	maxTimeout = 30 * time.Second
	maxTries   = 5
)

// readServers returns the name servers and query options in the resolv.conf at path. A missing file counts as
// empty, as in resolv.conf(5).
func readServers(path string, trust Trust) ([]server, queryOptions, error) {
	text, err := textfile.Read(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, queryOptions{}, fmt.Errorf("cannot read the list of DNS servers: %w", err)
	}
	config, err := dns.ClientConfigFromReader(bytes.NewReader(text))
	if err != nil {
		return nil, queryOptions{}, fmt.Errorf("cannot read the list of DNS servers from %s: %w", path, err)
	}
	opts := queryOptions{
		timeout: min(time.Duration(config.Timeout)*time.Second, maxTimeout), tries: min(config.Attempts, maxTries),
		rotate: rotateOption.Match(text),
	}
	var list []server
	for _, text := range config.Servers {
		addr, err := netip.ParseAddr(text)
		if err != nil {
			return nil, opts, fmt.Errorf("cannot read the list of DNS servers from %s: %w", path, err)
		}
		list = append(list, newServer(netip.AddrPortFrom(addr, 53), trust))
	}
	if len(list) == 0 {
		// resolv.conf(5): without a nameserver line, the local machine is used.
		list = []server{newServer(netip.MustParseAddrPort("127.0.0.1:53"), trust)}
	}
	return preferTrusted(list), opts, nil
}

// rotateOption matches "options rotate", which the DNS library does not parse.
var rotateOption = regexp.MustCompile(`(?m)^options([ \t].*)?[ \t]rotate([ \t]|\r?$)`)
