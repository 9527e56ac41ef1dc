package node

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"quorumta/config"
	"quorumta/smtp/rules"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/relaycheck"
)

// relayExposure says which untrusted clients can relay through a listener.
type relayExposure struct {
	listener    string
	isOpenRelay bool
	// mistypedNetworks lists the private networks whose public neighbors can.
	mistypedNetworks []netip.Prefix
}

// findExposures evaluates the rules for each listener of f.
func findExposures(f *config.File, clients *rules.Clients) (all []relayExposure) {
	for _, l := range f.Listeners {
		x := relayExposure{listener: l.Name}
		// During a reload, the rules and the file are replaced one after the other.
		if intended, known := clients.Listeners[l.Name]; known && !intended {
			_, x.isOpenRelay = relaycheck.FindOpening(f, clients, &l)
			if !x.isOpenRelay {
				for _, network := range relaycheck.MistypedNetworks(f, clients, &l) {
					x.mistypedNetworks = append(x.mistypedNetworks, network.Private)
				}
			}
		}
		all = append(all, x)
	}
	return all
}

// tableWalkInterval is how often the tables that consist of many files are examined for changes.
const tableWalkInterval = 5 * time.Minute

// exposureInputs identifies everything that findExposures depends on.
type exposureInputs struct {
	file    *config.File
	clients *rules.Clients
	tables  []compile.TableVersion
	// otherTables is the result of compile.OtherTablesVersion.
	otherTables uint64
}

// exposureCache holds the result of findExposures, which takes long for many rules. It is safe for concurrent use.
type exposureCache struct {
	find func(*config.File, *rules.Clients) []relayExposure

	mu       sync.Mutex // guards the rest
	inputs   exposureInputs
	nextWalk time.Time
	found    []relayExposure
}

// get returns the relay exposures that c.find reports, and computes them again only if the rules or the tables have
// changed.
func (c *exposureCache) get(f *config.File, clients *rules.Clients, tables []compile.TableVersion, now time.Time) []relayExposure {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.inputs
	c.inputs = exposureInputs{file: f, clients: clients, tables: tables, otherTables: old.otherTables}
	if f != old.file || now.After(c.nextWalk) {
		c.inputs.otherTables = compile.OtherTablesVersion(f)
		c.nextWalk = now.Add(tableWalkInterval)
	}
	if f != old.file || clients != old.clients || !slices.Equal(tables, old.tables) || c.inputs.otherTables != old.otherTables {
		c.found = c.find(f, clients)
	}
	return c.found
}

// registerOpenRelayMetric reports the listeners that are open relays, or trust a mistyped network. It evaluates the
// running rules and tables, so it does not matter how they were loaded.
func (n *node) registerOpenRelayMetric() error {
	meter := n.telemetry.Meter("smtp")
	openRelay, openRelayErr := meter.Int64ObservableGauge("quorumta_smtp_open_relay",
		metric.WithDescription("1 if any client can relay through a listener that does not set open_relay; by listener"))
	mistyped, mistypedErr := meter.Int64ObservableGauge("quorumta_smtp_mistyped_network",
		metric.WithDescription("1 if the public addresses on both sides of a private network can relay, as with 172.0.0.0/8; by listener, network"))
	cache := exposureCache{find: findExposures}
	_, callbackErr := meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		for _, x := range cache.get(n.runningConfig.Load(), n.smtp.Clients(), n.tables.Versions(), time.Now()) {
			listener := attribute.String("listener", x.listener)
			var value int64
			if x.isOpenRelay {
				value = 1
			}
			o.ObserveInt64(openRelay, value, metric.WithAttributes(listener))
			for _, network := range x.mistypedNetworks {
				o.ObserveInt64(mistyped, 1, metric.WithAttributes(listener, attribute.Stringer("network", network)))
			}
		}
		return nil
	}, openRelay, mistyped)
	return errors.Join(openRelayErr, mistypedErr, callbackErr)
}
