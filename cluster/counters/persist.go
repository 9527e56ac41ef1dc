package counters

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Write saves this node's unexpired records for Read, as gzip-compressed JSON with one record per line.
func (c *Counters) Write(w io.Writer) error {
	compressed, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if err != nil {
		return err
	}
	lines := json.NewEncoder(compressed)
	now := c.o.Now().UnixMilli()
	for _, b := range c.buckets {
		b.mu.Lock()
		records := make([]record, 0, len(b.records))
		for _, r := range b.records {
			if r.ExpiresAt > now {
				records = append(records, r.clone())
			}
		}
		b.mu.Unlock()
		for i := range records {
			if err := lines.Encode(&records[i]); err != nil {
				return errors.Join(fmt.Errorf("cannot save the rate limit counters: %w", err), compressed.Close())
			}
		}
	}
	return compressed.Close()
}

// Read merges the unexpired records saved by Write. It is idempotent.
func (c *Counters) Read(r io.Reader) error {
	compressed, err := gzip.NewReader(bufio.NewReader(r))
	if err != nil {
		return fmt.Errorf("cannot load the rate limit counters: %w", err)
	}
	for lines := json.NewDecoder(compressed); ; {
		var x record
		switch err := lines.Decode(&x); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("cannot load the rate limit counters: %w", err)
		}
		c.mergeRecord("", &x)
	}
}
