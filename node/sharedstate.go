package node

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"quorumta/queue"
	"quorumta/security/mtasts"
	"quorumta/security/tlsrpt"
)

// encodeSharedValue encodes v as gzipped JSON for a shared key-value entry.
func encodeSharedValue(v any) (string, error) {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	if err := json.NewEncoder(z).Encode(v); err != nil {
		return "", err
	}
	if err := z.Close(); err != nil {
		return "", err
	}
	return out.String(), nil
}

// maxDecodedBytes limits the decompressed size of a value.
const maxDecodedBytes = 1 << 20

// decodeSharedValue reverses encodeSharedValue.
func decodeSharedValue(value string, v any) error {
	z, err := gzip.NewReader(strings.NewReader(value))
	if err != nil {
		return err
	}
	return json.NewDecoder(io.LimitReader(z, maxDecodedBytes)).Decode(v)
}

// stsCache stores MTA-STS policies in shared key-value entries named "mta-sts/DOMAIN".
type stsCache struct{ queue *queue.Queue }

// Load implements mtasts.Cache.
func (c stsCache) Load(_ context.Context, domain string) (r mtasts.CachedPolicy, ok bool) {
	entry, ok := c.queue.GetEntry("mta-sts/" + domain)
	if !ok || decodeSharedValue(entry.Value, &r) != nil {
		return mtasts.CachedPolicy{}, false
	}
	return r, true
}

// Store implements mtasts.Cache. It ignores errors, since this node has its own cache.
func (c stsCache) Store(ctx context.Context, domain string, r mtasts.CachedPolicy) {
	if value, err := encodeSharedValue(r); err == nil {
		_ = c.queue.SetEntry(ctx, "mta-sts/"+domain, value, r.Until)
	}
}

const (
	// tlsReportRetention is how long counts and the reporter's name are retained after their day.
	tlsReportRetention = 48 * time.Hour
	// maxTLSReportEntriesPerDay limits the ledger, since the shared store is meant for few, small entries.
	maxTLSReportEntriesPerDay = 2000
)

// tlsReportLedger stores TLS report counts in shared entries named "tls-rpt/DAY/DOMAIN/NODE.BOOT", and a day's reporter
// in "tls-rpt-by/DAY".
type tlsReportLedger struct {
	queue *queue.Queue
	runID string // identifies this run of this node
}

// newTLSReportLedger returns the ledger for this run of the node.
func newTLSReportLedger(q *queue.Queue) tlsReportLedger {
	p := q.Process()
	return tlsReportLedger{q, p.Node + "." + strconv.FormatUint(p.Boot, 36)}
}

// tlsReportDayPrefix returns the key prefix of a day's counts.
func tlsReportDayPrefix(day tlsrpt.Day) string { return fmt.Sprintf("tls-rpt/%d/", day) }

// Publish implements tlsrpt.Ledger. It stores this process's counts for a domain and day in the replicated key-value
// store, unless the day has too many entries. Errors are ignored.
func (l tlsReportLedger) Publish(ctx context.Context, day tlsrpt.Day, domain string, counts tlsrpt.Counts) {
	key := tlsReportDayPrefix(day) + domain + "/" + l.runID
	if _, known := l.queue.GetEntry(key); !known && len(l.queue.ListEntries(tlsReportDayPrefix(day))) >= maxTLSReportEntriesPerDay {
		return
	}
	if value, err := encodeSharedValue(counts); err == nil {
		_ = l.queue.SetEntry(ctx, key, value, day.End().Add(tlsReportRetention))
	}
}

// Collect implements tlsrpt.Ledger. The first node to record its name reports the day. Nodes try at random
// times within hours; if two coincide, both send the same report with the same ID. A node that cannot record
// its name reports only its own counts.
func (l tlsReportLedger) Collect(ctx context.Context, day tlsrpt.Day) (counts map[string]tlsrpt.Counts, complete bool) {
	key := fmt.Sprintf("tls-rpt-by/%d", day)
	if reporter, ok := l.queue.GetEntry(key); ok && reporter.Value != l.runID {
		return nil, true
	}
	localOnly := l.queue.SetEntry(ctx, key, l.runID, day.End().Add(tlsReportRetention)) != nil
	if reporter, ok := l.queue.GetEntry(key); ok && reporter.Value != l.runID {
		return nil, true
	}
	counts = map[string]tlsrpt.Counts{}
	for _, entry := range l.queue.ListEntries(tlsReportDayPrefix(day)) {
		domain, runID, _ := strings.Cut(strings.TrimPrefix(entry.Key, tlsReportDayPrefix(day)), "/")
		var nodeCounts tlsrpt.Counts
		if (!localOnly || runID == l.runID) && decodeSharedValue(entry.Value, &nodeCounts) == nil {
			counts[domain] = counts[domain].Add(nodeCounts)
		}
	}
	return counts, !localOnly
}
