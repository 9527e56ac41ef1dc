package e2e

import (
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorumta/admin/api"
	"quorumta/bench/harness"
	"quorumta/bench/load"
	"quorumta/bench/scale"
	"quorumta/internal/formatversion"
	"quorumta/internal/testenv"
)

// The replies to clients and the deliveries to next hops match the impact preview.
func TestImpactPreviewMatchesActualResults(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t, "starts a node")
	c := scale.PreviewAccuracyCommand{Binary: binary, Nodes: 1, Changes: 8, Messages: 60, Seed: 3}
	s, err := c.Measure(t.Context(), t.TempDir(), t.Output())
	if err != nil || s.Wrong > 0 || s.Changed < 50 || s.Unknown > s.Decisions/10 {
		t.Errorf("Measure() = %+v, %v; want no wrong predictions, at least 50 changes and at most 10%% unknown", s, err)
	}
}

// awaitNewestFormat waits until every node of a new cluster reports the newest format version.
func awaitNewestFormat(t *testing.T, c *harness.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		waitFor(t, "the newest format version", func(ctx context.Context) bool {
			var u api.Upgrade
			return n.Query(ctx, &u, "cluster", "upgrade", "status") == nil && u.FormatVersion == formatversion.Newest
		})
	}
}

const loopbackRule = "    - {name: loopback, if: client.ip in nets.loopback, do: accept}\n"

// The command and the web UI report what would change, by cause, and what the history cannot predict. The web
// UI can then push the configuration.
func TestImpactPreviewInCommandAndWebUI(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 1, Edit: func(_ string, config []byte) []byte {
		return fmt.Appendf(config, "view: {listen: '%s', tls: off}\n", harness.SpareAddress(config))
	}})
	n := tr.Cluster.Nodes[0]
	awaitNewestFormat(t, tr.Cluster)
	for i, from := range []string{"erp@corp.example", "erp@corp.example", "ann@corp.example", "bob@corp.example"} {
		if err := testSubmit(n.SMTP, from, fmt.Sprint(i, "@bank.example"), "Subject: <b>Invoice</b>\r\nX-Team: north\r\n\r\nx\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	awaitTrialEmpty(t, tr)
	text, _ := os.ReadFile(changedConfig(t, n.Config,
		"routers:", "routers:\n  - {name: bank, if: 'rcpt.domain == \"bank.example\"', hosts: [mx2.bank.example]}\n#"))
	path := t.TempDir() + "/new.yaml"
	text = []byte(replaceOnce(t, string(text), loopbackRule, loopbackRule+`  content:
    - {name: invoices, if: 'sender.local == "erp" && header["Subject"].contains("Invoice")', do: reject}
    - {name: team, if: 'header["X-Team"] == "south" && sender.local == "bob"', do: reject, on_error: skip}
`))
	if err := os.WriteFile(path, append(text, "freeze: {auto_thaw: 1h}\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"4 messages and 0 rejections",
		"2 recipients at bank.example from erp@corp.example would be rejected instead of accepted: rule invoices, instead of rule loopback.",
		"1 recipient at bank.example from ann@corp.example would go to mx2.bank.example instead of " +
			tr.Sink.Address() + ": router bank, instead of router smarthost.",
		`1 recipient at bank.example from bob@corp.example: the history does not record header["x-team"].`,
		"changes to these keys: freeze.auto_thaw.", "name: invoices",
	}
	output := must(t, "cluster", "config", "diff", path, "--since", "1h", "--config", n.Config)
	v := logInToWeb(t, n.Config)
	text, _ = os.ReadFile(path)
	page, at := v.post("/config/try", url.Values{"text": {string(text)}, "since": {"1h"}})
	waitFor(t, "the impact preview", func(context.Context) bool { page = v.get(at); return strings.Contains(page, "Push to all nodes") })
	for _, words := range want {
		if !strings.Contains(output, words) || !strings.Contains(page, words) {
			t.Errorf("%q is missing:\n%s\n%s", words, output, page)
		}
	}
	if !strings.Contains(output, "Of 4 decisions, 3 would change and 1 cannot be predicted.") {
		t.Errorf("the command does not give the totals:\n%s", output)
	}
	if !strings.Contains(page, "Mail to 3 recipients would be handled differently") || !strings.Contains(page, "cannot predict the outcome for 1 recipient") {
		t.Errorf("the page does not give the totals:\n%s", page)
	}
	mustFail(t, 1, "new.yaml:", "cluster", "config", "diff", changedConfig(t, n.Config, "do: accept", "do: take"), "--since", "1h", "--config", n.Config)
	push := url.Values{"text": {string(text)}, "since": {"1h"}, "confirm": {"10m"}}
	if page, _ = v.post(at, push); !strings.Contains(page, "is awaiting confirmation") {
		t.Fatalf("page after the push does not say that it awaits confirmation:\n%s", page)
	}
	v.post("/config/confirm", url.Values{"number": {fmt.Sprint(status(t, n.Config).Unconfirmed.Number)}})
	if s := status(t, n.Config); s.Unconfirmed != nil || nodesOnLatestConfig(s) != "n1 " ||
		testSubmit(n.SMTP, "erp@corp.example", "a@b.example", "Subject: Invoice\r\n\r\n") == nil {
		t.Errorf("status after the push = %+v, want the new configuration confirmed and in effect", s)
	}
	if page, _ = v.post(at, push); !strings.Contains(page, "is confirmed") {
		t.Errorf("repeating the push showed %s, want the confirmed configuration", page)
	}
}

func awaitTrialEmpty(t *testing.T, tr *harness.Trial) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	if err := tr.WaitEmpty(ctx); err != nil {
		t.Fatal(err)
	}
}

// webClient is an administrator who is logged in to the web UI.
type webClient struct {
	t    *testing.T
	http *http.Client
	base string
}

func logInToWeb(t *testing.T, config string) *webClient {
	link := regexp.MustCompile(`(http://[^/]+)/\S+`).FindStringSubmatch(must(t, "web", "--config", config))
	jar, _ := cookiejar.New(nil)
	v := &webClient{t, &http.Client{Jar: jar}, link[1]}
	v.text(v.http.Get(link[0]))
	return v
}

// text returns a response's text without HTML tags, and its final URL path.
func (v *webClient) text(r *http.Response, err error) (text, at string) {
	v.t.Helper()
	if err != nil {
		v.t.Fatal(err)
	}
	defer r.Body.Close()
	page, _ := io.ReadAll(r.Body)
	return html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(string(page), "")), r.Request.URL.Path
}

func (v *webClient) get(path string) string {
	text, _ := v.text(v.http.Get(v.base + path))
	return text
}

func (v *webClient) post(path string, form url.Values) (text, at string) {
	return v.text(v.http.PostForm(v.base+path, form))
}

// A push is rolled back if it is not confirmed, or if it rejects all mail, even when the node that pushed it
// dies. A confirmed push is kept.
func TestUnconfirmedPushIsRolledBack(t *testing.T) {
	t.Parallel()
	tr := startTrial(t, harness.TrialOptions{Nodes: 3})
	first, other := tr.Cluster.Nodes[0], tr.Cluster.Nodes[1]
	awaitNewestFormat(t, tr.Cluster)
	original := status(t, first.Config).Nodes[0].Configuration.Digest
	runs := func(digest, nodes, reason string) func(context.Context) bool {
		return func(ctx context.Context) bool {
			var s api.Status
			return other.Query(ctx, &s, "cluster", "status") == nil && strings.HasSuffix(nodesOnLatestConfig(s), nodes) &&
				s.Configurations[len(s.Configurations)-1].Digest == digest &&
				s.Unconfirmed != nil && strings.Contains(s.Unconfirmed.RollbackReason, reason)
		}
	}
	harmless := changedConfig(t, first.Config, "warn_after: [4h]", "warn_after: [5h]")
	shut := changedConfig(t, first.Config, loopbackRule, "    - {name: all, if: 'rcpt.domain != \"nowhere.example\"', do: reject}\n"+loopbackRule)
	_, _ = first.Command(t.Context(), "cluster", "config", "push", harmless, "--confirm", "1s") // the rollback may precede the command's exit
	waitFor(t, "the first push to be rolled back", runs(original, "n1 n2 n3 ", "in time"))
	mustFail(t, 1, "has already been rolled back", "cluster", "config", "confirm", "--config", other.Config)

	must(t, "cluster", "config", "push", harmless, "--confirm", "10m", "--config", first.Config)
	mustFail(t, 1, "still awaiting confirmation", "cluster", "config", "push", shut, "--confirm", "10m", "--config", first.Config)
	must(t, "cluster", "config", "rollback", "--config", first.Config)
	waitFor(t, "the second push to be rolled back", runs(original, "n1 n2 n3 ", "requested it"))

	l, err := tr.NewLoad(load.Options{Sessions: 6, Rate: 30})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	loaded := make(chan load.Report, 1)
	go func() { loaded <- l.Run(ctx) }()
	defer func() { stop(); <-loaded }()
	flows := func() {
		before := l.Report().Acknowledged
		waitFor(t, "mail to flow", func(context.Context) bool { return l.Report().Acknowledged > before+40 })
	}
	must(t, "cluster", "config", "push", harmless, "--confirm", "10m", "--config", first.Config)
	flows()
	must(t, "cluster", "config", "confirm", "--config", first.Config)
	confirmed := status(t, first.Config).Nodes[0].Configuration.Digest

	go func() { _, _ = first.Command(ctx, "cluster", "config", "push", shut, "--confirm", "10m", "--force") }()
	waitFor(t, "mail to be refused", func(context.Context) bool { return l.Report().Permanent > 0 })
	start := time.Now()
	first.Kill()
	waitFor(t, "the push that rejects all mail to be rolled back", runs(confirmed, "n2 n3 ", "were rejected"))
	t.Logf("back after %v", time.Since(start))
	flows()
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the node that pushed to follow", runs(confirmed, "n1 n2 n3 ", "were rejected"))
	if output := must(t, "audit", "--config", other.Config); confirmed == original ||
		!strings.Contains(output, "cluster config confirm") || !strings.Contains(output, "not confirmed in time") {
		t.Errorf("want a changed configuration, and a confirmation and a timeout in the audit log:\n%s", output)
	}
}
