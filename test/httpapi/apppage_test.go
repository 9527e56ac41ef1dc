package httpapi

import (
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"time"

	"quorumta/bench/harness"
	"quorumta/internal/testenv"
)

// limitedApplications gives each node a web UI, and crm a quota that a message can exceed before it is used up.
const limitedApplications = `web: {listen: "@WEB", tls: off}
applications: [{name: crm, recipients: 3/1h, senders: [x.example], contact: team@crm.example}]
`

var htmlTag = regexp.MustCompile(`<[^>]*>`)

// awaitOnEachNode waits until the text that read returns for each running node has all the wanted words, and not unwanted.
func (h *apiCluster) awaitOnEachNode(read func(*harness.Node) (string, error), unwanted string, want ...string) {
	h.t.Helper()
	for _, n := range h.cluster.Nodes {
		if !n.IsRunning() {
			continue
		}
		testenv.Retry(h.t, 2*time.Minute, 200*time.Millisecond, func() error {
			text, err := read(n)
			if err != nil {
				return fmt.Errorf("%s: %w", n.Name, err)
			}
			for _, word := range want {
				if !strings.Contains(text, word) {
					return fmt.Errorf("%s does not show %q:\n%s", n.Name, word, text)
				}
			}
			if strings.Contains(text, unwanted) {
				return fmt.Errorf("%s shows %q:\n%s", n.Name, unwanted, text)
			}
			return nil
		})
	}
}

// page returns a function that reads the HTML of a page, followed by its text.
func (h *apiCluster) page(path string) func(*harness.Node) (string, error) {
	return func(n *harness.Node) (string, error) {
		browser, err := n.LogIn(h.t.Context())
		if err != nil {
			return "", err
		}
		source, err := browser.Get(h.t.Context(), path)
		return source + html.UnescapeString(htmlTag.ReplaceAllString(source, "")), err
	}
}

// output returns a function that runs a command, and joins the words of its output with single spaces.
func (h *apiCluster) output(args ...string) func(*harness.Node) (string, error) {
	return func(n *harness.Node) (string, error) {
		out, err := n.Command(h.t.Context(), args...)
		return strings.Join(strings.Fields(string(out)), " "), err
	}
}

// checkQuotaState checks that pages and commands on all nodes say when the quota of limitedApplications refuses mail.
func (h *apiCluster) checkQuotaState() {
	h.t.Helper()
	const toTwo = `{"from":"a@x.example","to":["b@y.example","c@y.example"],"text":"x"}`
	must[sent](h, "crm", "MessageSend", toTwo)
	h.awaitOnEachNode(h.output("app", "list"), "over-quota", "crm active")
	h.awaitOnEachNode(h.page("/app/crm"), "Over quota", "<meter", "2 of 3 recipients per 1h", "May send asx.example", "team@crm.example")

	h.expectStatus("crm", "MessageSend", toTwo, http.StatusTooManyRequests)
	h.awaitOnEachNode(h.output("app", "list"), "crm active", "crm over-quota", "shop active")
	h.awaitOnEachNode(h.page("/apps"), "crm was over", "Over quota", "crm is over its quota")
	h.awaitOnEachNode(h.page("/app/crm"), "is deferred", "<h1><bdi>crm</bdi></h1>", "is rejected for now and not queued")

	if out, err := h.cluster.Nodes[0].Command(h.t.Context(), "rate", "reset", "crm"); err != nil {
		h.t.Fatalf("rate reset: %v: %s", err, out)
	}
	h.awaitOnEachNode(h.output("app", "list"), "over-quota", "crm active")
}
