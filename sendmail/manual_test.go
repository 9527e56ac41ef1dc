package sendmail

import (
	"os"
	"regexp"
	"testing"
)

// TestDocumentedClientFile loads the manual's example of client.yaml.
func TestDocumentedClientFile(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/sendmail.md")
	if err != nil {
		t.Fatal(err)
	}
	examples := regexp.MustCompile("(?s)```yaml\n(nodes:.*?)```").FindAllSubmatch(page, -1)
	if len(examples) == 0 {
		t.Fatal("docs/sendmail.md has no example of client.yaml")
	}
	for _, m := range examples {
		var c clientConfig
		if err := c.decode("client.yaml", m[1]); err != nil || len(c.Nodes) == 0 {
			t.Errorf("%s\nloaded as %+v, %v", m[1], c, err)
		}
	}
}
