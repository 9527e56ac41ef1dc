package store

import (
	"context"
	"errors"
	"fmt"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// observables are the store's metrics, read at each scrape. Per-database metrics have the label store="log" or
// store="state", and the size of the bulk files has store="large".
type observables struct {
	size, memtables, debt, written       metric.Int64Observable
	cache, free, reserve, stalls, filled metric.Int64Observable
}

// PublishMetrics registers the store's metrics with m. Call stop before closing the store.
func (s *Store) PublishMetrics(m metric.Meter) (stop func() error, err error) {
	var errs []error
	var all []metric.Observable
	gauge := func(name, unit, desc string) metric.Int64Observable {
		g, err := m.Int64ObservableGauge(name, metric.WithUnit(unit), metric.WithDescription(desc))
		errs = append(errs, err)
		all = append(all, g)
		return g
	}
	counter := func(name, unit, desc string) metric.Int64Observable {
		c, err := m.Int64ObservableCounter(name, metric.WithUnit(unit), metric.WithDescription(desc))
		errs = append(errs, err)
		all = append(all, c)
		return c
	}
	o := observables{
		size:      gauge("quorumta_raft_store_disk_bytes", "By", "Disk space used by the Raft log, the queue state and large message content; by store"),
		memtables: gauge("quorumta_raft_store_memtable_bytes", "By", "Size of the storage engine's memtables (data not yet flushed to table files); by store"),
		debt:      gauge("quorumta_raft_store_debt_bytes", "By", "Estimated amount of data awaiting compaction in the storage engine; by store"),
		written: counter("quorumta_raft_store_written_bytes", "By",
			"Bytes that the storage engine wrote to disk, for the write-ahead log (wal), flushes and compactions; by store, what"),
		cache:   gauge("quorumta_raft_store_cache_bytes", "By", "Size of the storage engine's block cache; by store"),
		free:    gauge("quorumta_raft_disk_free_bytes", "By", "Free space on the file system that holds the data directory"),
		reserve: gauge("quorumta_raft_disk_reserve_bytes", "By", "Disk space that must stay free so that delivery results can be recorded"),
		stalls:  counter("quorumta_raft_store_stalls", "1", "Writes that stalled while waiting for a flush or compaction"),
		filled:  counter("quorumta_raft_disk_full", "1", "Writes that failed or had to wait because the disk was full"),
	}
	if err := errors.Join(errs...); err != nil {
		return nil, fmt.Errorf("cannot register metrics: %w", err)
	}
	registration, err := m.RegisterCallback(func(_ context.Context, to metric.Observer) error {
		o.observe(to, s.Usage())
		return nil
	}, all...)
	if err != nil {
		return nil, fmt.Errorf("cannot register metrics: %w", err)
	}
	return registration.Unregister, nil
}

// observe reports the values in u to the observer.
func (o observables) observe(to metric.Observer, u Usage) {
	for name, p := range map[string]PebbleUsage{"log": u.Log, "state": u.State} {
		storeAttr := metric.WithAttributes(attribute.String("store", name))
		to.ObserveInt64(o.size, int64(p.Disk), storeAttr)
		to.ObserveInt64(o.memtables, int64(p.Memtables), storeAttr)
		to.ObserveInt64(o.debt, int64(p.Debt), storeAttr)
		for desc, n := range map[string]uint64{"wal": p.WAL, "flush": p.Flushed, "compaction": p.Compacted} {
			to.ObserveInt64(o.written, int64(n), storeAttr, metric.WithAttributes(attribute.String("what", desc)))
		}
	}
	to.ObserveInt64(o.size, u.BulkBytes, metric.WithAttributes(attribute.String("store", "large")))
	to.ObserveInt64(o.cache, u.Cache)
	if u.Total > 0 {
		to.ObserveInt64(o.free, int64(u.Free))
	}
	to.ObserveInt64(o.reserve, int64(u.Reserve))
	to.ObserveInt64(o.stalls, u.Stalls)
	to.ObserveInt64(o.filled, u.DiskFullCount)
}
