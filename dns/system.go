package dns

import (
	"bytes"
	"cmp"
	"context"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// LookupConfigured resolves a configured host name as other programs on the machine do, using /etc/hosts and the
// search list in resolv.conf. A name with a trailing dot is resolved as by LookupHost.
//
// Do not use it for untrusted names such as MX targets, which could then resolve to internal machines.
func (r *Resolver) LookupConfigured(ctx context.Context, name string) (HostResult, error) {
	if strings.HasSuffix(name, ".") || literalAddrs(name) != nil {
		return r.search(ctx, name, []string{name})
	}
	system := &r.settings.Load().system
	now := time.Now()
	order := system.order.current(now)
	inFile := func() HostResult {
		key, _ := toFQDN(name)
		return HostResult{Name: Canonical(name), Addrs: system.hosts.current(now)[key], FromHostsFile: true}
	}
	if order == fileFirst {
		if found := inFile(); len(found.Addrs) > 0 {
			return found, nil
		}
	}
	found, err := r.search(ctx, name, system.search.current(now).NameList(name))
	if order == fileLast && isNegative(err) {
		if found := inFile(); len(found.Addrs) > 0 {
			return found, nil
		}
	}
	return found, err
}

// search returns the first of names that has addresses. After a temporary failure it tries only the name as
// written: the failed candidate may be the intended host, and a later one from the search list could be a
// different machine.
func (r *Resolver) search(ctx context.Context, configuredName string, names []string) (HostResult, error) {
	var lookupErr, last error
	for _, name := range names {
		if lookupErr != nil && name != dns.Fqdn(configuredName) {
			continue
		}
		addrs, _, err := r.LookupHost(ctx, name)
		if err == nil {
			return HostResult{Name: Canonical(name), Addrs: addrs}, nil
		}
		last = err
		if !isNegative(err) {
			lookupErr = cmp.Or(lookupErr, err)
		}
	}
	return HostResult{}, cmp.Or(lookupErr, last)
}

// system holds the machine's name resolution files: hosts, resolv.conf and nsswitch.conf.
type system struct {
	hosts  systemFile[map[string][]netip.Addr]
	search systemFile[*dns.ClientConfig]
	order  systemFile[fileOrder]
}

// open loads the three files from the paths in o or their default locations.
func (s *system) open(o Options) {
	now := time.Now()
	s.hosts.open(cmp.Or(o.Hosts, "/etc/hosts"), parseHosts, now)
	s.search.open(cmp.Or(o.ResolvConf, "/etc/resolv.conf"), parseSearchList, now)
	s.order.open(cmp.Or(o.NSSwitch, "/etc/nsswitch.conf"), parseFileOrder, now)
}

// parseHosts parses a hosts(5) file into addresses by FQDN. Like the C library, it skips malformed lines.
func parseHosts(text []byte) map[string][]netip.Addr {
	hosts := map[string][]netip.Addr{}
	for line := range bytes.Lines(text) {
		line, _, _ = bytes.Cut(line, []byte("#"))
		fields := strings.Fields(string(line))
		if len(fields) < 2 {
			continue
		}
		addr, err := netip.ParseAddr(fields[0])
		if err != nil {
			continue
		}
		for _, name := range fields[1:] {
			if key, err := toFQDN(name); err == nil && !slices.Contains(hosts[key], addr.Unmap()) {
				hosts[key] = append(hosts[key], addr.Unmap())
			}
		}
	}
	return hosts
}

// parseSearchList parses the search, domain and ndots settings of resolv.conf. The list defaults to the domain
// of the machine's host name.
func parseSearchList(text []byte) *dns.ClientConfig {
	config, err := dns.ClientConfigFromReader(bytes.NewReader(text))
	if err != nil {
		config = &dns.ClientConfig{Ndots: 1}
	}
	if len(config.Search) == 0 {
		own, _ := os.Hostname()
		if _, domain, ok := strings.Cut(own, "."); ok {
			config.Search = []string{domain}
		}
	}
	return config
}

// fileOrder specifies whether /etc/hosts is consulted before DNS, after it or never.
type fileOrder uint8

const (
	fileFirst fileOrder = iota
	fileLast
	fileNever
)

// hostsLine matches the hosts entry of nsswitch.conf.
var hostsLine = regexp.MustCompile(`(?m)^[ \t]*hosts:([^#\r\n]*)`)

// parseFileOrder returns the order of /etc/hosts and DNS in an nsswitch.conf(5). Without a hosts entry, the
// file comes first.
func parseFileOrder(text []byte) fileOrder {
	found := hostsLine.FindSubmatch(text)
	if found == nil {
		return fileFirst
	}
	for source := range strings.FieldsSeq(string(found[1])) {
		switch source {
		case "files", "resolve": // systemd-resolved also reads /etc/hosts
			return fileFirst
		case "dns":
			if bytes.Contains(found[1], []byte("files")) {
				return fileLast
			}
			return fileNever
		}
	}
	return fileNever
}

const (
	// systemFilePoll is how often a system file is checked for changes.
	systemFilePoll = time.Second
	// systemFileSettle is how long a changed file must stay unmodified before it is reloaded, in case it is
	// still being written.
	systemFileSettle = time.Second
)

// systemFile is a parsed system file that is reloaded when it changes.
type systemFile[T any] struct {
	path  string
	parse func(text []byte) T
	// reading is held while the file is checked. Other callers use the cached value meanwhile.
	reading sync.Mutex
	cached  atomic.Pointer[systemText[T]]
}

type systemText[T any] struct {
	value     T
	stamp     fileutil.Stamp // zero if the file does not exist
	checkedAt time.Time
}

// open sets the file's path and parser, and loads it.
func (f *systemFile[T]) open(path string, read func([]byte) T, now time.Time) {
	f.path = path
	f.parse = read
	f.cached.Store(f.load(now))
}

// load reads and parses the file. An unreadable file is treated as empty.
func (f *systemFile[T]) load(now time.Time) *systemText[T] {
	stamp, _ := fileutil.ReadStamp(f.path)
	text, err := textfile.Read(f.path)
	if err != nil {
		text = nil
	}
	return &systemText[T]{f.parse(text), stamp, now}
}

// current returns the parsed file, first reloading it if a check is due and it has changed.
func (f *systemFile[T]) current(now time.Time) T {
	cached := f.cached.Load()
	if now.Sub(cached.checkedAt) < systemFilePoll || !f.reading.TryLock() {
		return cached.value
	}
	defer f.reading.Unlock()
	stamp, _ := fileutil.ReadStamp(f.path)
	fresh := &systemText[T]{cached.value, cached.stamp, now}
	if stamp != cached.stamp && !stamp.ModifiedWithin(systemFileSettle, now) {
		fresh = f.load(now)
	}
	f.cached.Store(fresh)
	return fresh.value
}
