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

	"quorumta/internal/system/textfile"
)

// LookupNamed finds the addresses of a host that an operator has written, as other
// programs of the machine find it: in /etc/hosts, and by the search list of
// resolv.conf. A name with a final dot is looked up as LookupHost does.
//
// It is not for names that strangers choose, as those of MX records: they would lead
// to machines that only the inside has names for.
func (r *Resolver) LookupNamed(ctx context.Context, name string) (Named, error) {
	if strings.HasSuffix(name, ".") || local(name) != nil {
		return r.search(ctx, name, []string{name})
	}
	system, now := &r.settings.Load().system, time.Now()
	order := system.order.current(now)
	inFile := func() Named {
		key, _ := absolute(name)
		return Named{Name: Canonical(name), Addrs: system.hosts.current(now)[key], File: true}
	}
	if order == fileFirst {
		if found := inFile(); len(found.Addrs) > 0 {
			return found, nil
		}
	}
	found, err := r.search(ctx, name, system.search.current(now).NameList(name))
	if order == fileLast && final(err) {
		if found := inFile(); len(found.Addrs) > 0 {
			return found, nil
		}
	}
	return found, err
}

// search looks names up in turn, until one has addresses. Where a name server fails,
// the host may be the one that it does not tell: then only the name as it was written
// is tried, and no other that the list makes of it.
func (r *Resolver) search(ctx context.Context, written string, names []string) (Named, error) {
	var unknown, last error
	for _, name := range names {
		if unknown != nil && name != dns.Fqdn(written) {
			continue
		}
		addrs, _, err := r.LookupHost(ctx, name)
		if err == nil {
			return Named{Name: Canonical(name), Addrs: addrs}, nil
		}
		if last = err; !final(err) {
			unknown = cmp.Or(unknown, err)
		}
	}
	return Named{}, cmp.Or(unknown, last)
}

// system is what files of the machine say of names.
type system struct {
	hosts  systemFile[map[string][]netip.Addr]
	search systemFile[*dns.ClientConfig]
	order  systemFile[fileOrder]
}

func (s *system) open(o Options) {
	now := time.Now()
	s.hosts.open(cmp.Or(o.Hosts, "/etc/hosts"), readHosts, now)
	s.search.open(cmp.Or(o.Config, "/etc/resolv.conf"), readSearch, now)
	s.order.open(cmp.Or(o.Switch, "/etc/nsswitch.conf"), readOrder, now)
}

// readHosts reads lines of an address and names (hosts(5)). Lines that have none are
// passed over, as the system does.
func readHosts(text []byte) map[string][]netip.Addr {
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
			if key, err := absolute(name); err == nil && !slices.Contains(hosts[key], addr.Unmap()) {
				hosts[key] = append(hosts[key], addr.Unmap())
			}
		}
	}
	return hosts
}

// readSearch reads search, domain and ndots of a resolv.conf. Without a list it is the
// domain of the machine's own name.
func readSearch(text []byte) *dns.ClientConfig {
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

// fileOrder is when /etc/hosts is asked.
type fileOrder uint8

const (
	fileFirst fileOrder = iota
	fileLast
	fileNever
)

// hostsLine finds the sources of hosts in an nsswitch.conf.
var hostsLine = regexp.MustCompile(`(?m)^[ \t]*hosts:([^#\r\n]*)`)

// readOrder reads an nsswitch.conf(5). Without a line for hosts, the file is first.
func readOrder(text []byte) fileOrder {
	found := hostsLine.FindSubmatch(text)
	if found == nil {
		return fileFirst
	}
	for _, source := range strings.Fields(string(found[1])) {
		switch source {
		case "files", "resolve": // systemd-resolved reads the file, too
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
	// systemLook is how often a file of the system is looked at.
	systemLook = time.Second
	// systemRest is for how long it must not have changed to be read again: who writes it
	// may not be done.
	systemRest = time.Second
)

// systemFile is a file of the system, read again when it has changed.
type systemFile[T any] struct {
	path string
	read func(text []byte) T
	// reading is held by who looks at the file; others go on with what is known.
	reading sync.Mutex
	known   atomic.Pointer[systemText[T]]
}

type systemText[T any] struct {
	value  T
	info   os.FileInfo // nil for a file that is not there
	looked time.Time
}

func (f *systemFile[T]) open(path string, read func([]byte) T, now time.Time) {
	f.path, f.read = path, read
	f.known.Store(f.load(now))
}

// load reads the file; one that cannot be read is empty.
func (f *systemFile[T]) load(now time.Time) *systemText[T] {
	info, _ := os.Stat(f.path)
	text, err := textfile.Read(f.path)
	if err != nil {
		text = nil
	}
	return &systemText[T]{f.read(text), info, now}
}

// current is what the file says.
func (f *systemFile[T]) current(now time.Time) T {
	known := f.known.Load()
	if now.Sub(known.looked) < systemLook || !f.reading.TryLock() {
		return known.value
	}
	defer f.reading.Unlock()
	info, _ := os.Stat(f.path)
	same := known.info == nil && info == nil ||
		known.info != nil && info != nil && os.SameFile(known.info, info) && known.info.Size() == info.Size() && known.info.ModTime().Equal(info.ModTime())
	if !same && info != nil {
		age := now.Sub(info.ModTime())
		same = age >= 0 && age < systemRest
	}
	fresh := &systemText[T]{known.value, known.info, now}
	if !same {
		fresh = f.load(now)
	}
	f.known.Store(fresh)
	return fresh.value
}
