package sendmail

import (
	"io"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// serveAPI serves fixed API responses on a Unix socket, and returns the list to which it appends the requests.
func (h *host) serveAPI(name string, results map[string]string) *[]string {
	h.t.Helper()
	l, err := net.Listen("unix", filepath.Join(h.dir, name))
	if err != nil {
		h.t.Fatal(err)
	}
	var queryErr []string
	s := &http.Server{ReadTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		queryErr = append(queryErr, r.URL.Path+" "+string(text))
		httpResponse, ok := results[r.URL.Path]
		if !ok {
			w.WriteHeader(http.StatusForbidden)
			httpResponse = `{"code":"permission_denied","message":"you may not"}`
		}
		_, _ = io.WriteString(w, httpResponse)
	})}
	go func() { _ = s.Serve(l) }()
	h.t.Cleanup(func() { _ = s.Close() })
	return &queryErr
}

const queued = `{"messages":[
{"id":"065wzsb8fc0504106105","at":"2026-12-21T08:00:00.000Z","state":"deferred","from":"ann@x.example","size":1500,"recipients":[
 {"address":"gone@x.example","state":"delivered"},
 {"address":"bob@x.example","state":"pending","reply":"451 later\u001b[2J"},{"address":"carol@x.example","state":"pending","reply":"451 later\u001b[2J"}]},
{"id":"065wzsb8fc0504206106","at":"2026-12-21T08:00:00.000Z","state":"held","from":"","size":10,"recipients":[{"address":"dora@x.example","state":"pending"}]}]}`

func TestMailqAndEximQueueOptions(t *testing.T) {
	h := newHost(t)
	h.configure("nodes: [none]\ndrop: drop\nqueue: queue\nadmin: admin\n")
	h.serveAPI("queue", map[string]string{"/v1/QueueList": queued})
	queryErr := h.serveAPI("admin", map[string]string{"/v1/QueueAct": `{"matched":1,"changed":1}`, "/v1/QueueShow": `{"history":[
		{"event":"accepted","at":"2026-12-21T08:00:00Z","from":"ann@x.example","size":10},{"event":"deferred","at":"2026-12-21T08:00:01Z","recipient":"bob@x.example","reply":"451 later"}]}`,
		"/v1/QueueContent": `{"whole":true,"text":"U3ViamVjdDogb25lDQogdHdvDQpUbzogYm9iDQoNCmhlbGxvG1sySg0K"}`})
	_, out, _ := h.call("exim -bp", "")
	id := regexp.MustCompile(`^ *\d+[mhd]  1500 (\w{6}-\w{6}-\w\w) <ann@x\.example>\n          bob@x\.example\n          carol@x\.example\n\n`).FindStringSubmatch(out)
	if id == nil || !strings.Contains(out, " <> *** frozen ***\n          dora@x.example\n") {
		t.Fatalf("exim -bp printed %q, want both messages in Exim's format", out)
	}
	for line, want := range map[string]string{
		"mailq": `(?s)^-Queue ID-.*\n[0-9A-F]{25} +1500 \w{3} \w{3} +\d+ \d\d:\d\d:\d\d  ann@x\.example\n\(451 later\\u001b\[2J\)\n +bob@x\.example\n +carol@x\.example\n\n` +
			`[0-9A-F]{25}! +10 .*  MAILER-DAEMON\n +dora@x\.example\n\n-- 2 Kbytes in 2 Requests\.\n$`,
		"exim -bpc":             `^2\n$`,
		"exim -Mrm " + id[1]:    `^Message ` + id[1] + ` has been removed\n$`,
		"exim -Mvh " + id[1]:    `^018  Subject: one\n two\n008  To: bob\n$`,
		"exim -Mvb " + id[1]:    `^hello\\u001b\[2J\n$`,
		"exim -Mvc " + id[1]:    `^Subject: one\n two\nTo: bob\n\nhello\\u001b\[2J\n$`,
		"exim -Mvl " + id[1]:    `Received from ann@x\.example S=10\n.* bob@x\.example deferred:  451 later\n$`,
		"sendmail -q":           `^$`,
		"sendmail -qRx.example": `^$`,
	} {
		if status, out, response := h.call(line, ""); status != 0 || response != "" || !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("%s: exit %d, stdout %q, stderr %q; want success and output matching %s", line, status, out, response, want)
		}
	}
	all := strings.Join(*queryErr, "\n")
	for _, want := range []string{`"act":"remove","id":"065wzsb8fc0504106105"`, `"act":"retry","by":"`, `"all":true`, `"domain":"x.example"`} {
		if !strings.Contains(all, want) {
			t.Errorf("no request contains %s:\n%s", want, all)
		}
	}
	if status, _, _ := h.call("exim -Mrm 000000-000000-00", ""); status != 1 {
		t.Errorf("exim -Mrm for an unknown message: exit %d, want 1", status)
	}
	if status, _, response := h.call("exim -Mg "+id[1], ""); status != 75 || !strings.Contains(response, "you may not") {
		t.Errorf("exim -Mg without permission: exit %d, stderr %q; want 75 and the node's error", status, response)
	}
}

func TestMailqFailsWhileTheLocalNodeIsDown(t *testing.T) {
	h := newHost(t)
	h.configure("nodes: [none]\ndrop: drop\nqueue: queue\n")
	for _, line := range []string{"mailq", "sendmail -bp", "exim -bp", "exim -bpc"} {
		if status, out, response := h.call(line, ""); status != 69 || out != "" || !strings.Contains(response, "cannot reach a node") {
			t.Errorf("%s: exit %d, stdout %q, stderr %q; want 69 and only an error", line, status, out, response)
		}
	}
	h.call("sendmail bob@x.example", "Subject: spooled\n\ntext\n")
	if status, out, _ := h.call("mailq", ""); status != 69 || !strings.Contains(out, "bob@x.example") || strings.Contains(out, "Request") {
		t.Errorf("mailq: exit %d, stdout %q; want 69 and the spooled message without a total", status, out)
	}
	for node, want := range map[string]bool{"relay.example:25": false, submitSocket: true} {
		c := clientConfig{Nodes: []string{node}, QueueSocket: queueSocket}
		if got := c.expectsLocalNode(); got != want {
			t.Errorf("expectsLocalNode() with the node %s = %t, want %t", node, got, want)
		}
	}
}

// Monitoring would take a replica's listing for the whole queue.
func TestMailqWithoutQuorumPrintsNoTotal(t *testing.T) {
	testenv.SkipIfShort(t, "waits for an election")
	h := newHost(t)
	h.configure("nodes: [none]\ndrop: drop\nqueue: queue\n")
	h.serveAPI("queue", map[string]string{"/v1/QueueList": strings.TrimSuffix(queued, "}") + `,"stale":[2]}`})
	status, out, errs := h.call("mailq", "")
	if status != 75 || strings.Count(out, "bob@x.example") != 1 || strings.Contains(out, "Request") || !strings.Contains(errs, "unknown") {
		t.Errorf("mailq: exit %d, stdout %q, stderr %q; want 75 and the known messages without a total", status, out, errs)
	}
}
