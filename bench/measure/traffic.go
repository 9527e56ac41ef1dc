package measure

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

// Traffic holds the bytes sent so far, by process and connection.
type Traffic map[flow]int64

type flow struct {
	pid         int
	local, peer string
}

// ReadTraffic runs ss to read the byte counts of the connections with one end at any of the addresses. Closed
// connections are not reported, so it suits only long-lived ones.
func ReadTraffic(ctx context.Context, addresses []string) (Traffic, error) {
	text, err := exec.CommandContext(ctx, "ss", "-tinpOH").Output()
	if err != nil {
		return nil, fmt.Errorf("ss: %w: install the package iproute2", err)
	}
	return parseTraffic(string(text), addresses), nil
}

// parseTraffic parses ss output, keeping the connections with one end in addresses. It returns the bytes sent for
// each process and connection.
func parseTraffic(text string, addresses []string) Traffic {
	t := Traffic{}
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		// Fields 3 and 4 are the local and peer addresses.
		if len(f) < 6 || (!slices.Contains(addresses, f[3]) && !slices.Contains(addresses, f[4])) {
			continue
		}
		_, after, _ := strings.Cut(line, "pid=")
		pidText, _, _ := strings.Cut(after, ",")
		pid, _ := strconv.Atoi(pidText)
		_, after, _ = strings.Cut(line, "bytes_sent:")
		sentText, _, _ := strings.Cut(after, " ")
		sentBytes, _ := strconv.ParseInt(sentText, 10, 64)
		t[flow{pid, f[3], f[4]}] += sentBytes
	}
	return t
}

// Since returns the bytes that each process has sent since an earlier reading, by PID.
func (t Traffic) Since(before Traffic) map[int]int64 {
	sum := map[int]int64{}
	for f, n := range t {
		sum[f.pid] += n - before[f]
	}
	return sum
}
