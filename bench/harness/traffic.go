package harness

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// ReplicatedSubject is a Subject whose nodes count their traffic.
type ReplicatedSubject interface {
	// SentBytes returns how much the nodes have sent to each other since they started.
	SentBytes(ctx context.Context) (float64, error)
}

// SentBytes implements ReplicatedSubject.
func (c *ClusterSubject) SentBytes(ctx context.Context) (sum float64, err error) {
	for _, n := range c.Nodes {
		page, err := readMetrics(ctx, n.Metrics)
		if err != nil {
			return 0, fmt.Errorf("read the metrics of %s: %w", n.Name, err)
		}
		for line := range strings.Lines(page) {
			if !strings.HasPrefix(line, "quorumta_raft_sent_bytes_total{") {
				continue
			}
			sent, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
			if err != nil {
				return 0, fmt.Errorf("read the metrics of %s: %w", n.Name, err)
			}
			sum += sent
		}
	}
	return sum, nil
}

// readMetrics returns the page /metrics at an address.
func readMetrics(ctx context.Context, address string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("unexpected status %s", response.Status)
	}
	page, err := io.ReadAll(response.Body)
	return string(page), err
}
