package e2e

import (
	"encoding/json"
	"strings"
	"testing"

	"quorumta/bench/harness"
	"quorumta/smtp/smtptest"
)

// Messages with a matching header, small or large, go to Postfix with that header replaced. All others are
// discarded.
func TestRoutesByTheHeader(t *testing.T) {
	t.Parallel()
	server := smtptest.StartPostfix(t, "")
	rows := `transports:
  - {name: nowhere, discard: {}}
routers:
  - {name: sales, if: 'header["X-Team"] == "sales"', hosts: ["` + server.Address + `"], headers_remove: [X-T*], headers_add: ['"X-For: " + rcpt.local']}
  - {name: rest, accept: nowhere}
`
	c := startCluster(t, harness.ClusterOptions{
		Nodes: 1, Edit: func(_ string, config []byte) []byte { return routing.ReplaceAllLiteral(config, []byte(rows)) },
	})
	large := strings.Repeat(strings.Repeat("0123456789", 7)+"\r\n", 10_000)
	for _, text := range []string{
		"X-Team: sales\r\nSubject: one\r\n\r\nx\r\n", "Subject: two\r\nx-team:\r\n sales\r\n\r\n" + large,
		"Subject: three\r\n\r\nX-Team: sales\r\n", "X-Team: support\r\nSubject: four\r\n\r\nx\r\n",
	} {
		if err := testSubmit(c.Nodes[0].SMTP, "me@us.example", "a@them.example", text); err != nil {
			t.Fatal(err)
		}
	}
	waitEmpty(t, c)
	var got []string
	for _, text := range server.AwaitMessages(t, 2) {
		if header, _, _ := strings.Cut(text, "\n\n"); !strings.Contains(header, "\nX-For: a") || strings.Contains(strings.ToLower(header), "x-team") {
			t.Errorf("Postfix received the header\n%s\nwant X-For and no X-Team", header)
		}
		for _, subject := range []string{"one", "two", "three", "four"} {
			if strings.Contains(text, "Subject: "+subject+"\n") {
				got = append(got, subject)
			}
		}
	}
	if len(got) != 2 || !strings.Contains("one two one", strings.Join(got, " ")) {
		t.Errorf("Postfix received subjects %q, want one and two", got)
	}
	var resp struct{ Router string }
	out := must(t, "test", "address", "a@them.example", "--header", "X-Team: sales", "--config", c.Nodes[0].Config, "--json")
	if err := json.Unmarshal([]byte(out), &resp); err != nil || resp.Router != "sales" {
		t.Errorf("test address printed %s (error %v), want router sales", out, err)
	}
}
