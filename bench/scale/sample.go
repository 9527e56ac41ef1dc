package scale

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/timeutil"
)

// SampledMessage is a message in the history that searches can target.
type SampledMessage struct {
	ID      string    `json:"id"`
	At      time.Time `json:"at"`
	To      []string  `json:"to"`
	Subject string    `json:"subject"`
	// HeaderID is its Message-ID.
	HeaderID string `json:"-"`
}

// searchResult is the JSON output of "quorumta search".
type searchResult struct {
	Messages []SampledMessage `json:"messages"`
	Missing  []string         `json:"missing"`
	Cursor   string           `json:"cursor"`
	Since    time.Time        `json:"since"`
}

// runSearch runs a search on node n. It fails if the result is incomplete.
func runSearch(ctx context.Context, n *harness.Node, args ...string) (f searchResult, err error) {
	err = n.Query(ctx, &f, append([]string{"search"}, args...)...)
	if err == nil && len(f.Missing) > 0 {
		err = fmt.Errorf("%v: missing: %v", args, f.Missing)
	}
	return f, err
}

// unusedAddress appears in no message.
const unusedAddress = "nobody@nowhere.example"

// WaitIndexed waits until every node has indexed its history. It detects this by a search that covers the whole
// history within one search's time limit.
func WaitIndexed(ctx context.Context, nodes []*harness.Node) error {
	for _, n := range nodes {
		for {
			f, err := runSearch(ctx, n, unusedAddress)
			if err != nil {
				return err
			}
			if f.Cursor == "" {
				break
			}
			if err := timeutil.SleepErr(ctx, time.Second); err != nil {
				return err
			}
		}
	}
	return nil
}

// SampleMessages returns count messages from random times across the history.
func SampleMessages(ctx context.Context, nodes []*harness.Node, count int) ([]SampledMessage, error) {
	all, err := runSearch(ctx, nodes[0], "--limit", "1")
	if err != nil {
		return nil, err
	}
	if len(all.Messages) == 0 {
		return nil, errors.New("the history contains no messages")
	}
	newest := all.Messages[0].At
	samples := make([]SampledMessage, 0, count)
	for len(samples) < count {
		at := newest.Add(-rand.N(newest.Sub(all.Since) + time.Second))
		f, err := runSearch(ctx, nodes[len(samples)%len(nodes)], "--limit", "1", "until:"+at.UTC().Format(time.RFC3339))
		if err != nil {
			return nil, err
		}
		if len(f.Messages) == 0 {
			continue // the history starts later that day
		}
		k := f.Messages[0]
		k.HeaderID, err = headerID(ctx, nodes, k.ID)
		if err != nil {
			return nil, err
		}
		samples = append(samples, k)
	}
	return samples, nil
}

// headerID returns the Message-ID of a message, from the first node that can report its events.
func headerID(ctx context.Context, nodes []*harness.Node, id string) (string, error) {
	var lines []byte
	err := errors.New("no node was found")
	for i := 0; i < len(nodes) && err != nil; i++ {
		lines, err = nodes[i].Command(ctx, "events", "--id", id)
	}
	if err != nil {
		return "", err
	}
	for in := bufio.NewScanner(bytes.NewReader(lines)); in.Scan(); {
		var e struct {
			HeaderID string `json:"header_id"`
		}
		if err := json.Unmarshal(in.Bytes(), &e); err != nil {
			return "", err
		}
		if e.HeaderID != "" {
			return e.HeaderID, nil
		}
	}
	return "", fmt.Errorf("%s has no Message-ID", id)
}
