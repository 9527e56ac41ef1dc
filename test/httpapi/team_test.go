package httpapi

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// hashOfSecret is a hash of the password "secret".
const hashOfSecret = "$6$saltsalt$TVLlQcbpFVof5W3Yz4DTP6gRstiNuHwwTt6GLc1E5n0U0aDehy0S5knV8wiOQSpT0Y77vwPZN.Pq.H91p5hVO1"

// teamMember is a browser of the web UI.
type teamMember struct {
	t      *testing.T
	origin string
	client http.Client
}

// expect requests a page, or posts a form unless that is nil. It checks the status and the words, and returns the page.
func (m *teamMember) expect(path string, form url.Values, status int, words ...string) string {
	m.t.Helper()
	method := http.MethodGet
	if form != nil {
		method = http.MethodPost
	}
	r, err := http.NewRequestWithContext(m.t.Context(), method, m.origin+path, strings.NewReader(form.Encode()))
	if err != nil {
		m.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response, err := m.client.Do(r)
	if err != nil {
		m.t.Fatal(err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != status {
		m.t.Fatalf("%s %s = %s, %v, want %d: %s", method, path, response.Status, err, status, page)
	}
	for _, word := range words {
		if !bytes.Contains(page, []byte(word)) {
			m.t.Errorf("%s %s lacks %q: %s", method, path, word, page)
		}
	}
	return string(page)
}

// A team and its passwords are added to a running node. The team sees and pauses its application, until it is removed.
func TestTeamOfAnApplication(t *testing.T) {
	web := testenv.ReserveAddress(t)
	h := startAPIClusterWith(t, 1, ", webhooks: {allow: loopback}", fmt.Sprintf("web: {listen: %q, tls: off}\n", web))
	node := h.cluster.Nodes[0]
	run := func(args ...string) string {
		t.Helper()
		out, err := node.Command(t.Context(), args...)
		if err != nil {
			t.Fatalf("%v: %v", args, err)
		}
		return string(out)
	}
	people := filepath.Join(t.TempDir(), "people")
	initial, err := os.ReadFile(node.Config)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(people, []byte("lena:"+hashOfSecret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	configure := func(team string) {
		t.Helper()
		text := strings.Replace(string(initial), "\nweb: {", "\nweb: {roles: {admin: [root]}, passwords: "+people+", ", 1)
		if err := os.WriteFile(node.Config, []byte(text+"applications: [{name: shop, messages: 5/1h, "+team+"}]\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if out := run("reload", "--json"); !strings.Contains(strings.Join(strings.Fields(out), ""), `"restart":[]`) {
			t.Errorf("reload = %s, want no restart", out)
		}
	}
	waitFor(t, "the newest format version is enabled", func() bool { return strings.Contains(run("cluster", "usage", "--json"), `"enforced": true`) })
	configure("operator: [lena]")
	lena := &teamMember{t: t, origin: "http://" + web.String()}
	lena.client.Jar, _ = cookiejar.New(nil) // it fails only with options
	lena.expect("/login", url.Values{"name": {"lena"}, "password": {"secret"}}, http.StatusOK, "0 of 5 messages per 1h", "/app/shop/pause")
	lena.expect("/app/crm", nil, http.StatusForbidden)

	lena.expect("/app/shop/pause", url.Values{"why": {"wrong prices"}}, http.StatusOK, "is paused", "wrong prices")
	waitFor(t, "the pause is listed", func() bool { return strings.Contains(run("site", "list"), "paused by lena") })
	h.expectStatus("shop", "WebhookSet", `{"name":"orders","url":"https://127.0.0.1:1/hush","events":["bounced"]}`, http.StatusOK)
	h.expectStatus("shop", "SuppressionAdd", `{"address":"gone@x.example"}`, http.StatusOK)
	id := must[sent](h, "shop", "MessageSend", `{"from":"a@shop.example","to":["b@x.example"],"subject":"paused-mail","text":"x"}`).ID
	waitFor(t, "the mail waits for the pause", func() bool {
		return strings.Contains(run("queue", "show", id), "waits for a pause to end (application shop is paused by lena")
	})
	page := lena.expect("/app/shop", nil, http.StatusOK, "1 of 5 messages per 1h", "orders", "gone@x.example")
	if shown := run("app", "show", "shop"); strings.Contains(page+shown, "hush") || !strings.Contains(shown, "1 of 5 messages per 1h") {
		t.Errorf("the page or the command shows the webhook's path, or lacks the quota: %s", shown)
	}
	lena.expect("/app/shop/lift", url.Values{"address": {"gone@x.example"}}, http.StatusForbidden)

	run("site", "suspend", "--application", "shop")
	lena.expect("/app/shop/resume", url.Values{"why": {"repaired"}}, http.StatusOK, "remains suspended")
	waitFor(t, "the mail waits for the suspension", func() bool {
		shown := run("queue", "show", id)
		return strings.Contains(shown, "application shop is suspended") && !strings.Contains(shown, "by lena")
	})
	run("app", "resume", "shop")
	waitFor(t, "the mail is delivered", func() bool { return h.countOccurrences("paused-mail") == 1 })

	configure("viewer: [lena]")
	lena.expect("/app/shop/pause", url.Values{"why": {"again"}}, http.StatusForbidden)
	configure("viewer: [max]")
	lena.expect("/app/shop", nil, http.StatusUnauthorized)
}
