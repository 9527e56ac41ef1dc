package node

import (
	"slices"
	"testing"

	"quorumta/internal/config"
)

func TestSubmissionRemovesBlindCopiesByDefault(t *testing.T) {
	for _, c := range []struct{ set, want []string }{
		{nil, []string{"Bcc", "Resent-Bcc"}}, {[]string{}, nil}, {[]string{"X-*"}, []string{"X-*"}},
	} {
		if got := submissionSettings(&config.File{}, &config.Submission{HeadersRemove: c.set}).Rules.Remove; !slices.Equal(got, c.want) {
			t.Errorf("headers_remove %#v removes %v, want %v", c.set, got, c.want)
		}
	}
}
