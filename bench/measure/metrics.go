package measure

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// Metrics maps each Prometheus metric name to the sum of its values over all labels.
type Metrics map[string]float64

// ReadMetrics fetches and parses /metrics from address.
func ReadMetrics(ctx context.Context, address string) (Metrics, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("metrics of %s: %s: %w", address, res.Status, err)
	}
	return parseMetrics(string(text)), nil
}

// parseMetrics parses the Prometheus text format.
func parseMetrics(text string) Metrics {
	p := Metrics{}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		series, value, ok := strings.CutLast(line, " ")
		if !ok {
			continue
		}
		name, _, _ := strings.Cut(series, "{")
		if v, err := strconv.ParseFloat(strings.TrimSpace(value), 64); err == nil {
			p[name] += v
		}
	}
	return p
}
