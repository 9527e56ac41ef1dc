package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// With the manual's hosting panel example, a suspended account learns the reason, and a domain's mail is sent
// from its own IP address.
func TestPanelExample(t *testing.T) {
	testenv.SkipIfShort(t, "takes several seconds")
	t.Parallel()
	page, err := os.ReadFile("../../docs/tables.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Hosting panels\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?s)```(?:yaml)?\n(.*?)```").FindAllStringSubmatch(section, -1)
	if len(blocks) < 2 {
		t.Fatalf("the section has %d code blocks, want at least 2", len(blocks))
	}
	dir := t.TempDir()
	must(t, "init", "--dir", dir, "--nodes", "1", "--smarthost", "127.0.0.1:25")
	file := filepath.Join(dir, "n1", "quorumta.yaml")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	config := regexp.MustCompile(`(?m)^policy:\n(?: .*\n)*`).ReplaceAllString(string(text), "")
	config = replaceOnce(t, config, "tls: offer,", "tls: offer, logins: [boxes],") +
		"logins: [{name: boxes, password: \"'{PLAIN}x'\", plain: true}]\n" + strings.ReplaceAll(blocks[0][1], "192.0.2.1", "127.0.0.1")
	files := map[string]string{
		"quorumta.yaml": config, "accounts": blocks[1][1], "quotas": "news@shop.example 5000\n", "addresses": "shop.example shop\n",
		"client": "MAIL FROM:<bob@shop.example>\r\nRCPT TO:<a@x.example>\r\nQUIT\r\n",
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, "n1", name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for login, want := range map[string]string{"bob@shop.example": "\n< 550 5.7.1 Suspended until 28 December: ", "ann@shop.example": "\n< 250 2.1.5 Ok\n"} {
		out := must(t, "test", "session", "--config", file,
			"--tls", "--from", "127.0.0.1", "--name", "web1.example", "--login", login, filepath.Join(dir, "n1", "client"))
		if !strings.Contains(out, want) {
			t.Errorf("session for %s lacks %q:\n%s", login, want, out)
		}
	}
	for sender, want := range map[string]string{"ann@shop.example": "pool shop/", "ann@other.example": "pool shared/"} {
		if out, _, _ := command(t, "test", "address", "a@x.example", "--config", file, "--sender", sender); !strings.Contains(out, want) {
			t.Errorf("route for sender %s lacks %q:\n%s", sender, want, out)
		}
	}
}
