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

// Look records which required strings a delivered message's header lacks. It is meant for sink.Options.Header.
func (s *CheckedSetup) Look(head []byte) {
	var missing []string
	for _, required := range s.requiredStrings() {
		if !bytes.Contains(head, []byte(required)) {
			missing = append(missing, required)
		}
	}
	s.seen.mu.Lock()
	defer s.seen.mu.Unlock()
	s.seen.total++
	for _, required := range missing {
		if s.seen.missing == nil {
			s.seen.missing = map[string]int{}
		}
		s.seen.missing[required]++
		s.seen.example = string(head)
	}
}

// Verdict returns an error if any message arrived unchecked or unsigned.
func (s *CheckedSetup) Verdict() error {
	s.seen.mu.Lock()
	defer s.seen.mu.Unlock()
	var missing []string
	for _, required := range s.requiredStrings() {
		if n := s.seen.missing[required]; n > 0 {
			missing = append(missing, fmt.Sprintf("%d without %s", n, required))
		}
	}
	if missing == nil {
		return nil
	}
	return fmt.Errorf("of %d messages, these lacked a required header: %s; example:\n%s", s.seen.total, strings.Join(missing, ", "), s.seen.example)
}
