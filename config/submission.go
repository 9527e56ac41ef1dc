package config

import (
	"slices"
	"strconv"
	"strings"

	"quorumta/config/value"
)

// checkSubmission validates a listener's submission settings.
func (c *checker) checkSubmission(path string, s *value.Submission) {
	if s == nil {
		return
	}
	if s.From != "" {
		c.checkNetName(path+".from", s.From, "set \"from\" to the name of a network defined under \"nets\"")
	}
	if s.HeadersFrom != "" {
		c.checkNetName(path+".headers_from", s.HeadersFrom, "set \"headers_from\" to the name of a network defined under \"nets\"")
	}
	if s.Domain != "" && !value.IsHostName(s.Domain) {
		c.errorAt(path+".domain", strconv.Quote(s.Domain)+" is not a valid domain", "set it to the domain to append to unqualified addresses")
	}
	c.checkRemovedHeaders(path+".headers_remove", s.HeadersRemove)
	if s.Sendmail != nil && !slices.Contains([]string{"", "keep", "remove", "replace"}, s.Sendmail.SenderHeader) {
		c.errorAt(path+".sendmail.sender_header", strconv.Quote(s.Sendmail.SenderHeader)+" is not a valid value", "use keep, remove or replace")
	}
}

// checkRemovedHeaders validates the names in a headers_remove list.
func (c *checker) checkRemovedHeaders(path string, names []string) {
	for i, name := range names {
		c.checkRemovedHeader(path+"["+strconv.Itoa(i)+"]", name)
	}
}

// checkRemovedHeader validates one header name or prefix in a headers_remove list.
func (c *checker) checkRemovedHeader(path, name string) {
	if name == "" || strings.ContainsAny(strings.TrimSuffix(name, "*"), ": \t*/^\\$()[]") {
		c.errorAt(path, strconv.Quote(name)+" is not a valid header name", "use a header name, or a prefix such as Name-*")
	}
}
