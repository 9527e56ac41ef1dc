package inbound

import (
	"slices"
	"testing"

	"quorumta/config"
	"quorumta/config/value"
)

func TestSubmissionRemovesBlindCopiesByDefault(t *testing.T) {
	for _, c := range []struct{ set, want []string }{
		{nil, []string{"Bcc", "Resent-Bcc"}}, {[]string{}, nil}, {[]string{"X-*"}, []string{"Bcc", "Resent-Bcc", "X-*"}},
	} {
		if got := Submission(&config.File{}, &value.Submission{HeadersRemove: c.set}); !slices.Equal(got.Remove, c.want) ||
			got.KeepBlindCopies != (c.want == nil) {
			t.Errorf("headers_remove %#v gives %+v, want %v", c.set, got, c.want)
		}
	}
}
