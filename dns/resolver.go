package dns

import (
	"cmp"
	"net/netip"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/internal/pressure"
)

// Options are the settings of a Resolver.
type Options struct {
	// Servers are the recursive resolvers to query. If empty, those in ResolvConf are used.
	Servers []netip.AddrPort
	// ResolvConf is the path of resolv.conf; "" means /etc/resolv.conf.
	ResolvConf string
	// Hosts and NSSwitch are the paths that LookupConfigured reads; "" means /etc/hosts and /etc/nsswitch.conf.
	Hosts, NSSwitch string
	// Trust selects the servers whose AD bit is trusted.
	Trust Trust
	// Zones are answered from files.
	Zones []Zone
	// Timeout limits one query to one server; 0 means the value in ResolvConf, or 5 s.
	Timeout time.Duration
	// Tries is the number of attempts per server; 0 means the value in ResolvConf, or 2.
	Tries int
}

// Settings holds validated Options and the contents of the files that they name.
type Settings struct {
	servers servers
	system  system
	zones   zones
	options queryOptions // zero fields are not set in Options
	order   serverOrder
}

// LoadSettings loads the files named in o and returns the resulting Settings. It fails if a zone file cannot be
// loaded, or if resolv.conf is needed and exists but cannot be loaded.
func LoadSettings(o Options) (*Settings, error) {
	s := &Settings{options: queryOptions{timeout: o.Timeout, tries: o.Tries}}
	var err error
	s.zones, err = readZones(o.Zones)
	if err != nil {
		return nil, err
	}
	s.system.open(o)
	return s, s.servers.open(o)
}

// currentQueryOptions returns the effective query options. Options takes precedence over resolv.conf, and that
// over the defaults.
func (s *Settings) currentQueryOptions() queryOptions {
	opts := s.servers.currentQueryOptions()
	opts.timeout = cmp.Or(max(s.options.timeout, 0), opts.timeout, 5*time.Second)
	opts.tries = cmp.Or(max(s.options.tries, 0), opts.tries, 2)
	return opts
}

// Resolver is a caching DNS stub resolver. It is safe for concurrent use.
type Resolver struct {
	settings atomic.Pointer[Settings]
	cache    *cache
	// clientCache is the separate cache for names supplied by SMTP clients.
	clientCache *cache
	metrics     metrics
}

const (
	// The main cache takes up to maxCacheBytes, which is enough for about 40,000 recipient domains, and at most
	// 1/cacheMemoryDivisor of the memory limit.
	maxCacheBytes      = 64 << 20
	cacheMemoryDivisor = 12
	// clientCacheDivisor is how much smaller the cache for the names from clients is.
	clientCacheDivisor = 4
)

// New returns a Resolver whose main cache takes up to size bytes of memory; 0 selects a size that suits the memory
// limit. A nil meter selects the global provider. The caller must call Close.
func New(s *Settings, size int, meter metric.Meter) (*Resolver, error) {
	if size <= 0 {
		size = int(min(maxCacheBytes, pressure.MemoryLimit()/cacheMemoryDivisor))
	}
	r := &Resolver{}
	r.settings.Store(s)
	r.cache = newCache(size, r.query, func() { r.metrics.prefetches.Add(r.cache.ctx, 1) })
	r.clientCache = newCache(size/clientCacheDivisor, r.query, func() {})
	r.clientCache.slots = make(chan struct{}, maxClientQueries)
	var err error
	r.metrics, err = newMetrics(meter, r.cache.size)
	return r, err
}

// Apply replaces the settings and flushes the caches. Queries in progress finish with the old settings.
func (r *Resolver) Apply(s *Settings) {
	r.settings.Store(s)
	r.cache.flush()
	r.clientCache.flush()
}

// Close cancels all queries and waits for them. Later lookups that need a query fail with ErrTemporary.
func (r *Resolver) Close() {
	r.cache.close()
	r.clientCache.close()
	r.metrics.close()
}
