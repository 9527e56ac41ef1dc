package dns

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/miekg/dns"

	"quorumta/internal/system/textfile"
)

// reread is how often a resolv.conf is looked at: machines that get their
// address by DHCP change it, and a relay runs for months.
const reread = 10 * time.Second

// manner is how a resolv.conf wants servers to be asked (resolv.conf(5)); zero
// means the default.
type manner struct {
	timeout time.Duration
	tries   int
	// rotate: questions begin with each server in turn.
	rotate bool
}

// server is one to ask.
type server struct {
	address string // with its port
	// trusted says that its AD bit is believed.
	trusted bool
}

// servers are the resolvers to ask. Where some are trusted the others are not
// asked: whoever makes those fail, which takes no more than lost packets, would
// have secure answers replaced by insecure ones, and DANE switched off.
type servers struct {
	path  string // "" for a list that does not change
	trust Trust

	mu      sync.Mutex // guards what follows
	list    []server
	manner  manner
	changed time.Time // of the file
	looked  time.Time
}

func (s *servers) open(o Options) error {
	s.trust = o.Trust
	for _, addr := range o.Servers {
		s.list = append(s.list, newServer(addr, s.trust))
	}
	if len(s.list) > 0 {
		s.list = best(s.list)
		return nil
	}
	s.path = o.Config
	if s.path == "" {
		s.path = "/etc/resolv.conf"
	}
	info, err := os.Stat(s.path)
	if err != nil {
		return fmt.Errorf("cannot find the system's DNS servers (set dns.servers instead): %w", err)
	}
	s.changed, s.looked = info.ModTime(), time.Now()
	s.list, s.manner, err = readServers(s.path, s.trust)
	return err
}

// currentManner is how the servers of the list are asked.
func (s *servers) currentManner() manner {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.manner
}

// current returns the list, read again if the file has changed; one that
// cannot be read leaves the list as it was.
func (s *servers) current(now time.Time) []server {
	s.mu.Lock()
	list, stale := s.list, s.path != "" && now.Sub(s.looked) >= reread
	if stale {
		s.looked = now // others go on with the list meanwhile
	}
	s.mu.Unlock()
	if !stale {
		return list
	}
	info, err := os.Stat(s.path)
	if err != nil {
		return list
	}
	s.mu.Lock()
	same := info.ModTime().Equal(s.changed)
	s.mu.Unlock()
	if same {
		return list
	}
	fresh, how, err := readServers(s.path, s.trust)
	if err != nil {
		return list
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list, s.manner, s.changed = fresh, how, info.ModTime()
	return fresh
}

// best are the trusted ones, or all where there are none.
func best(list []server) []server {
	trusted := slices.DeleteFunc(slices.Clone(list), func(s server) bool { return !s.trusted })
	if len(trusted) == 0 {
		return list
	}
	return trusted
}

func newServer(addr netip.AddrPort, trust Trust) server {
	trusted := trust == TrustAll || trust == TrustLoopback && addr.Addr().Unmap().IsLoopback()
	return server{addr.String(), trusted}
}

// The most that a resolv.conf may ask for, as with the C library.
const (
	mostTimeout = 30 * time.Second
	mostTries   = 5
)

func readServers(path string, trust Trust) ([]server, manner, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, manner{}, fmt.Errorf("read DNS servers: %w", err)
	}
	config, err := dns.ClientConfigFromReader(bytes.NewReader(text))
	if err != nil {
		return nil, manner{}, fmt.Errorf("read DNS servers from %s: %w", path, err)
	}
	how := manner{
		timeout: min(time.Duration(config.Timeout)*time.Second, mostTimeout), tries: min(config.Attempts, mostTries),
		rotate: rotates.Match(text),
	}
	var list []server
	for _, text := range config.Servers {
		addr, err := netip.ParseAddr(text)
		if err != nil {
			return nil, how, fmt.Errorf("read DNS servers from %s: %w", path, err)
		}
		list = append(list, newServer(netip.AddrPortFrom(addr, 53), trust))
	}
	if len(list) == 0 {
		// resolv.conf(5): without a nameserver line it is the local machine's.
		list = []server{newServer(netip.MustParseAddrPort("127.0.0.1:53"), trust)}
	}
	return best(list), how, nil
}

// rotates finds the option that the library does not read.
var rotates = regexp.MustCompile(`(?m)^options([ \t].*)?[ \t]rotate([ \t]|\r?$)`)
