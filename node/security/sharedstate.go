package security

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

	"quorumta/internal/security/tlspolicy/mtasts"
	"quorumta/internal/security/tlspolicy/tlsrpt"
	"quorumta/queue"
)

// encodeValue encodes v as gzipped JSON for a shared key-value entry.
func encodeValue(v any) (string, error) {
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

// decodeValue reverses encodeValue.
func decodeValue(value string, v any) error {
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
	entry, ok := c.queue.LookupNote("mta-sts/" + domain)
	if !ok || decodeValue(entry.Value, &r) != nil {
		return mtasts.CachedPolicy{}, false
	}
	return r, true
}

// Store implements mtasts.Cache. It ignores errors, since this node has its own cache.
func (c stsCache) Store(ctx context.Context, domain string, r mtasts.CachedPolicy) {
	if value, err := encodeValue(r); err == nil {
		_ = c.queue.Note(ctx, "mta-sts/"+domain, value, r.Until)
	}
}

const (
	// countsRetention is how long counts and the reporter's name are retained after their day.
	countsRetention = 48 * time.Hour
	// maxEntriesPerDay limits the ledger, since the shared store is meant for few, small entries.
	maxEntriesPerDay = 2000
)

// ledger stores TLS report counts in shared entries named "tls-rpt/DAY/DOMAIN/NODE.BOOT", and a day's reporter
// in "tls-rpt-by/DAY".
type ledger struct {
	queue *queue.Queue
	self  string // identifies this run of this node
}

// newLedger returns the ledger for this run of the node.
func newLedger(q *queue.Queue) ledger {
	p := q.Process()
	return ledger{q, p.Node + "." + strconv.FormatUint(p.Boot, 36)}
}

// dayPrefix returns the key prefix of a day's counts.
func dayPrefix(day tlsrpt.Day) string { return fmt.Sprintf("tls-rpt/%d/", day) }

// Publish implements tlsrpt.Ledger.
func (l ledger) Publish(ctx context.Context, day tlsrpt.Day, domain string, counts tlsrpt.Counts) {
	key := dayPrefix(day) + domain + "/" + l.self
	if _, known := l.queue.LookupNote(key); !known && len(l.queue.Notes(dayPrefix(day))) >= maxEntriesPerDay {
		return
	}
	if value, err := encodeValue(counts); err == nil {
		_ = l.queue.Note(ctx, key, value, day.End().Add(countsRetention))
	}
}

// Collect implements tlsrpt.Ledger. The first node to record its name reports the day. Nodes try at random
// times within hours; if two coincide, both send the same report with the same ID. A node that cannot record
// its name reports only its own counts.
func (l ledger) Collect(ctx context.Context, day tlsrpt.Day) (counts map[string]tlsrpt.Counts, all bool) {
	key := fmt.Sprintf("tls-rpt-by/%d", day)
	if by, ok := l.queue.LookupNote(key); ok && by.Value != l.self {
		return nil, true
	}
	localOnly := l.queue.Note(ctx, key, l.self, day.End().Add(countsRetention)) != nil
	if by, ok := l.queue.LookupNote(key); ok && by.Value != l.self {
		return nil, true
	}
	counts = map[string]tlsrpt.Counts{}
	for _, entry := range l.queue.Notes(dayPrefix(day)) {
		domain, node, _ := strings.Cut(strings.TrimPrefix(entry.Key, dayPrefix(day)), "/")
		var one tlsrpt.Counts
		if (!localOnly || node == l.self) && decodeValue(entry.Value, &one) == nil {
			counts[domain] = counts[domain].Add(one)
		}
	}
	return counts, !localOnly
}
