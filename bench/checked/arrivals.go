package checked

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
)

// milterField is the header that the milter adds.
const milterField = "X-Bench-Milter"

// requiredMarks returns the strings that appear in the header of a checked and signed message.
func (s *Site) requiredMarks() []string {
	return []string{"d=" + s.Domain, "dkim=pass", "dmarc=pass", "spf=pass", milterField + ":"}
}

// arrivals summarizes the messages that reached the next hop.
type arrivals struct {
	mu sync.Mutex
	// all counts the messages. without counts those that lack a required string, by string.
	all     int
	without map[string]int
	example string
}

// Look records which required strings a delivered message's header lacks. It is meant for sink.Options.Header.
func (s *Site) Look(head []byte) {
	var lacks []string
	for _, mark := range s.requiredMarks() {
		if !bytes.Contains(head, []byte(mark)) {
			lacks = append(lacks, mark)
		}
	}
	s.seen.mu.Lock()
	defer s.seen.mu.Unlock()
	s.seen.all++
	for _, mark := range lacks {
		if s.seen.without == nil {
			s.seen.without = map[string]int{}
		}
		s.seen.without[mark]++
		s.seen.example = string(head)
	}
}

// Verdict returns an error if any message arrived unchecked or unsigned.
func (s *Site) Verdict() error {
	s.seen.mu.Lock()
	defer s.seen.mu.Unlock()
	var lacks []string
	for _, mark := range s.requiredMarks() {
		if n := s.seen.without[mark]; n > 0 {
			lacks = append(lacks, fmt.Sprintf("%d without %s", n, mark))
		}
	}
	if lacks == nil {
		return nil
	}
	return fmt.Errorf("of %d messages, these lacked a required header: %s; example:\n%s", s.seen.all, strings.Join(lacks, ", "), s.seen.example)
}
