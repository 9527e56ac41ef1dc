package throughput

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
)

// milterHeader is the header that the milter adds.
const milterHeader = "X-Bench-Milter"

// requiredStrings returns the strings that appear in the header of a checked and signed message.
func (s *CheckedSetup) requiredStrings() []string {
	return []string{"d=" + s.Domain, "dkim=pass", "dmarc=pass", "spf=pass", milterHeader + ":"}
}

// arrivals summarizes the messages that reached the next hop.
type arrivals struct {
	mu sync.Mutex
	// total counts the messages. missing counts those that lack a required string, by string.
	total   int
	missing map[string]int
	example string
}

// RecordHeader records which required strings a delivered message's header lacks. It is meant for sink.Options.OnHeader.
func (s *CheckedSetup) RecordHeader(head []byte) {
	var missing []string
	for _, required := range s.requiredStrings() {
		if !bytes.Contains(head, []byte(required)) {
			missing = append(missing, required)
		}
	}
	s.arrivals.mu.Lock()
	defer s.arrivals.mu.Unlock()
	s.arrivals.total++
	for _, required := range missing {
		if s.arrivals.missing == nil {
			s.arrivals.missing = map[string]int{}
		}
		s.arrivals.missing[required]++
		s.arrivals.example = string(head)
	}
}

// CheckArrivals returns an error if any message arrived unchecked or unsigned.
func (s *CheckedSetup) CheckArrivals() error {
	s.arrivals.mu.Lock()
	defer s.arrivals.mu.Unlock()
	var missing []string
	for _, required := range s.requiredStrings() {
		if n := s.arrivals.missing[required]; n > 0 {
			missing = append(missing, fmt.Sprintf("%d without %s", n, required))
		}
	}
	if missing == nil {
		return nil
	}
	return fmt.Errorf("of %d messages, these lacked a required header: %s; example:\n%s", s.arrivals.total, strings.Join(missing, ", "), s.arrivals.example)
}
