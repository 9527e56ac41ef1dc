package setup

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
)

func TestJoinWithLargeSettings(t *testing.T) {
	var domains, noise strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&domains, "    - domain%d.example\n", i)
		noise.WriteString(rand.Text())
	}
	for shared, want := range map[string]string{domains.String(): domains.String(), noise.String(): ""} {
		c := newFakeCluster(t)
		c.registrar.Template = func() (*ConfigTemplate, error) { return &ConfigTemplate{Shared: shared}, nil }
		answer, err := c.apply(c.applicant("n2"))
		if err != nil {
			t.Fatal(err)
		}
		if got := answer.Template.Shared; got != want {
			t.Errorf("received %d of %d bytes, want %d", len(got), len(shared), len(want))
		}
	}
}
