package sendapi

import (
	"strings"
	"testing"
	"time"
)

// An oversized header is rejected before it is written, because folding a request full of headers would take
// hours.
func TestAHeaderHasALimit(t *testing.T) {
	long := strings.Repeat("x", maxHeaderBytes)
	for path, q := range map[string]Send{
		"subject": {Subject: long}, "headers": {Headers: map[string]string{"X-A": long}}, "attachments": {Attachments: []Attachment{{Name: long}}},
		"to": {Cc: strings.Fields(strings.Repeat("a@x.example ", maxHeaderBytes/len("a@x.example")+1))},
	} {
		q.From, q.To, q.Text = "shop@x.example", []string{"lena@x.example"}, "Thank you."
		if _, err := q.buildSubmission("x.example", 1<<30, time.Now()); err == nil || !strings.Contains(err.Error(), "bytes") {
			t.Errorf("oversized %s: buildSubmission() = %v, want a size error", path, err)
		}
	}
}
