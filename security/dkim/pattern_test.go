package dkim

import (
	"slices"
	"testing"

	"quorumta/mail/header"
)

// A pattern such as "List-*" signs the fields with that prefix, except those added in transit.
func TestPatternsOfFields(t *testing.T) {
	h := header.Header{"List-Id: <a.example>\r\n", "Received: x\r\n", "list-post: <mailto:a@a.example>\r\n", "Subject: x\r\n", "From: a@a.example\r\n"}
	for pattern, want := range map[string][]string{
		"List-*": {"List-Id", "list-post", "From"},
		"*":      {"List-Id", "list-post", "Subject", "From"},
		"X-*":    {"From"},
	} {
		if got := (&Signature{Sign: []string{pattern}}).signedFieldNames(h); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", pattern, got, want)
		}
	}
}
