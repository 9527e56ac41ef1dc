package e2e

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// decodeFeed parses the output of "audit --follow".
func decodeFeed(t *testing.T, text string) (records []api.AuditRecord) {
	t.Helper()
	for line := range strings.Lines(text) {
		if strings.HasSuffix(line, "\n") { // the rest is still being written
			records = append(records, api.AuditRecord{})
			decode(t, line, &records[len(records)-1])
		}
	}
	return records
}

// awaitAuditActions waits until the audit log has the actions after the cursor.
func awaitAuditActions(t *testing.T, config, cursorFile string, actions ...string) {
	t.Helper()
	waitFor(t, "the audit log to have "+strings.Join(actions, ", "), func(context.Context) bool {
		out, _, _ := command(t, "audit", "--cursor-file", cursorFile, "--config", config)
		for _, a := range decodeFeed(t, out) {
			actions = slices.DeleteFunc(actions, func(action string) bool { return action == a.Action })
		}
		return len(actions) == 0
	})
}

// A revoked web UI user loses the session and the password, also after a crash. A running "audit --follow" prints
// every step once.
func TestRevocationIsEnforcedAndAudited(t *testing.T) {
	t.Parallel()
	dir, web := t.TempDir(), testenv.ReserveAddress(t).String()
	people, feed, hash := filepath.Join(dir, "people"), filepath.Join(dir, "feed"), sha256.Sum256([]byte("secret"))
	if err := os.WriteFile(people, []byte("lena:{SHA256}"+base64.StdEncoding.EncodeToString(hash[:])+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := startCluster(t, harness.ClusterOptions{Nodes: 1, Smarthost: testenv.ReserveAddress(t).String(), Edit: func(_ string, config []byte) []byte {
		config = regexp.MustCompile(`(?m)^web:.*\n(  .*\n)*`).ReplaceAll(config, nil)
		return fmt.Appendf(config, "\nweb: {listen: %q, tls: \"off\", passwords: %q, roles: {viewer: [lena]}}\n", web, people)
	}}).Nodes[0]
	eventually(t, n, "audit", "--cursor-file", filepath.Join(dir, "first"))
	out, err := os.Create(feed)
	if err != nil {
		t.Fatal(err)
	}
	follow := exec.CommandContext(t.Context(), binary, "audit", "--follow", "--config", n.Config)
	if follow.Stdout = out; follow.Start() != nil {
		t.Fatal("cannot start audit --follow")
	}
	t.Cleanup(func() { _, _ = follow.Wait(), out.Close() })
	var printed []string
	awaitFeed := func(action string) {
		t.Helper()
		waitFor(t, "audit --follow to print "+action, func(context.Context) bool {
			text, _ := os.ReadFile(feed)
			printed = nil
			for i, a := range decodeFeed(t, string(text)) {
				if a.Number != uint64(i+1) {
					t.Fatalf("line %d has the number %d", i+1, a.Number)
				}
				if a.Class != "read" && a.Repeats == 0 {
					printed = append(printed, a.Class+" "+a.Action)
				}
			}
			return slices.Contains(printed, action)
		})
	}
	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}
	statusOf := func(response *http.Response, err error) int {
		if err != nil {
			return 0
		}
		_ = response.Body.Close()
		return response.StatusCode
	}
	logIn := func() int {
		return statusOf(browser.PostForm("http://"+web+"/login", url.Values{"name": {"lena"}, "password": {"secret"}, "to": {"/audit"}}))
	}
	if status := logIn(); status != http.StatusOK {
		t.Fatalf("login: status %d", status)
	}
	if _, notes, status := command(t, "cluster", "access", "revoke", "Lena", "--config", n.Config); status != 0 || !strings.Contains(notes, "not revoked: ") {
		t.Fatalf("revoke: status %d, %s; want success and what remains", status, notes)
	}
	if status := statusOf(browser.Get("http://" + web + "/audit")); status != http.StatusUnauthorized {
		t.Errorf("the session of a revoked user: status %d", status)
	}
	must(t, "cluster", "backup", filepath.Join(dir, "backup"), "--config", n.Config)
	awaitFeed("admin cluster backup")
	n.Kill()
	restart(t, n)
	if status := logIn(); status != http.StatusUnauthorized {
		t.Errorf("the password of a revoked user: status %d", status)
	}
	eventually(t, n, "cluster", "access", "allow", "lena", "--ensure")
	if status := logIn(); status != http.StatusOK {
		t.Errorf("login after cluster access allow: status %d", status)
	}
	awaitFeed("admin cluster access allow")
	if want := []string{"login login", "admin cluster access revoke", "admin cluster backup", "failed-login login"}; !slices.Equal(printed[:4], want) {
		t.Errorf("audit --follow printed %q, want it to begin with %q", printed, want)
	}
	mustFail(t, 1, "invalid audit log cursor", "audit", "--follow", "--cursor", "yesterday", "--config", n.Config)
}
