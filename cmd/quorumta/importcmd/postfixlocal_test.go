package importcmd

import (
	"fmt"
	"net/smtp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"quorumta/internal/testenv"
)

// recordDelivery is a delivery command that saves its variables and the headers that record the delivery.
const recordDelivery = `#!/bin/sh
{
  env | grep -E '^(ORIGINAL_RECIPIENT|CLIENT_ADDRESS|CLIENT_HELO|SENDER|RECIPIENT|LOCAL|DOMAIN|EXTENSION)=.' | sort
  grep -E '^(Return-Path|X-Original-To|Delivered-To|Subject):'
} >"$(mktemp "$(dirname "$0")/got/XXXXXX")"
`

// Delivery commands get the same input and variables as from Postfix, and header_checks sees attached messages.
func TestCommandsGetMailAsFromPostfix(t *testing.T) {
	testenv.SkipIfShort(t, "starts Postfix")
	testenv.RequireRoot(t, "creates network and mount namespaces")
	testenv.RequireProgram(t, "postfix", "postconf")
	testenv.RequireUser(t, "postfix", "postfix")
	isolated(t, func() {
		dir := writeGenerated(t, generated{files: map[string]string{
			"main.cf": "compatibility_level = 3.6\nmyhostname = mx.corp.example\nmynetworks = 127.0.0.0/8\nrecipient_delimiter = +\nmailbox_command = @/record\n" +
				"alias_maps = texthash:@/aliases\nvirtual_alias_maps = inline:{info@shop.example=sales@mx.corp.example}\nsender_bcc_maps = inline:{boss@far.example=bin@mx.corp.example}\n" +
				"header_checks = regexp:{ {/^Subject: casino/ REJECT} }\n",
			"master.cf": "smtp inet n - n - - smtpd\n", "aliases": "sales team\nteam daemon\npostmaster daemon\n", "record": recordDelivery,
		}})
		t.Chdir(dir)
		runScript(t, `"$QUORUMTA_BIN" init --dir trial --nodes 1; chmod 755 record`)
		m := importGenerated(t, "postfix", filepath.Join(dir, "main.cf"), filepath.Join(dir, "trial/n1/quorumta.yaml"), "")
		before := deliverToCommands(t, runningPostfix.serve, func() { runScript(t, runningPostfix.drain) })
		after := deliverToCommands(t, `exec "$QUORUMTA_BIN" serve --config `+m.config, func() { awaitIdleNode(t, m.config) })
		if before != after || !strings.Contains(before, "X-Original-To: info@shop.example") {
			t.Errorf("Postfix delivers\n%s\nthe node delivers\n%s", before, after)
		}
	}, "QUORUMTA_BIN="+testenv.Binary(t))
}

// deliverToCommands starts a server, sends it some mail, and returns which it accepted and what recordDelivery saved.
func deliverToCommands(t *testing.T, script string, drain func()) (all string) {
	runScript(t, "rm -rf got; mkdir -m 777 got")
	defer startServer(t, script)()
	for _, m := range [][3]string{
		{"joe@far.example", "Daemon+Tag@mx.corp.example", "Subject: extension\r\n"},
		{"joe@far.example", "Sales@mx.corp.example", "Subject: alias\r\n"},
		{"boss@far.example", "info@shop.example", "Subject: virtual alias and copy\r\n"},
		{"joe@far.example", "daemon@mx.corp.example", "Content-Type: message/rfc822\r\n\r\nSubject: casino\r\n"},
	} {
		all += fmt.Sprintln(m[1], "accepted:", smtp.SendMail("127.0.0.1:25", nil, m[0], []string{m[1]}, []byte(m[2]+"\r\ntext\r\n")) == nil)
	}
	drain()
	runScript(t, `for f in got/*; do paste -s -d ' ' "$f"; done | sort >all`)
	text, err := os.ReadFile("all")
	if err != nil {
		t.Fatal(err)
	}
	return all + string(text)
}
