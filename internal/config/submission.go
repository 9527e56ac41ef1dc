package config

import (
	"strconv"
	"strings"

	"quorumta/internal/config/value"
)

// Submission is what a listener completes.
type Submission = value.Submission

// submission checks what a listener completes.
func (c *checker) submission(path string, s *Submission) {
	if s == nil {
		return
	}
	if s.From != "" {
		c.net(path+".from", s.From, "set from to the name of a network defined under nets")
	}
	if s.Domain != "" && !value.IsHostName(s.Domain) {
		c.faultAt(path+".domain", strconv.Quote(s.Domain)+" is not a valid domain", "set it to the domain to append to unqualified addresses")
	}
	c.removed(path+".headers_remove", s.HeadersRemove)
}

// removed checks names of fields that are taken out.
func (c *checker) removed(path string, names []string) {
	for i, name := range names {
		c.removedField(path+"["+strconv.Itoa(i)+"]", name)
	}
}

// removedField checks the name of a field that is taken out.
func (c *checker) removedField(path, name string) {
	if name == "" || strings.ContainsAny(strings.TrimSuffix(name, "*"), ": \t*/^\\$()[]") {
		c.faultAt(path, strconv.Quote(name)+" is not a valid header name", "use a header name, or a prefix such as Name-*")
	}
}
