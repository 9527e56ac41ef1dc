package main

import (
	netmail "net/mail"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/delivery/route/aliases"
	"quorumta/internal/textfile"
	"quorumta/migrate"
	"quorumta/migrate/exim"
	"quorumta/migrate/postfix"
	sendmailconf "quorumta/migrate/sendmail"
	"quorumta/policy"
	"quorumta/policy/table"
	"quorumta/sendapi"
	"quorumta/sendapi/keys"
	"quorumta/sendmail"
)

// localInputCases returns the test cases for parsers of input from operators, local programs and
// applications.
func localInputCases() []parserCase {
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		panic(err)
	}
	return []parserCase{
		{
			name: "conditions", shapes: append([]string{`|| sender.local == "#" `, `+ "#"`, "&& true "}, hostileShapes...), prefix: "true ",
			read: func(s string) { _, _ = env.Condition(s) },
		},
		{name: "templates", shapes: append([]string{"${sender}", "$${", "${'#'}"}, hostileShapes...), read: func(s string) { _, _ = env.Template(s) }},
		{name: "tables", shapes: append(lineShapes, hostileShapes...), read: parseTables},
		{
			name: "aliases", shapes: append([]string{"#: #, #\n", "#: #,\n", "#: |\"#\"\n", "a: #\n"}, lineShapes...),
			read: func(s string) { _, _ = aliases.ParseTable(s) },
		},
		{
			name:   "lists of aliases",
			shapes: append([]string{":include:/#, ", ":fail: #\n"}, hostileShapes...), read: func(s string) { _, _, _ = aliases.ParseFile(s) },
		},
		{
			name: "keys of applications", shapes: lineShapes, prefix: "a  sha256:" + strings.Repeat("0", 64) + "\n",
			read: func(s string) { _, _ = keys.Parse([]byte(s)) },
		},
		{
			name:   "templates of batches",
			shapes: []string{"{{a}}", "{{", "{{ ", "{{#", "}}", "{{a}} # "}, prefix: batchPrefix + `"html": "`, suffix: `"}`, read: checkBatch,
		},
		{name: "mistakes in requests", shapes: []string{`"#": "#", `, `"a": "", `}, prefix: batchPrefix + `"headers": {`, suffix: `"z": 1}}`, read: checkBatch},
		{
			name:   "mistakes in lists",
			shapes: []string{`{"name": "#"}, `, `{}, `}, prefix: batchPrefix + `"attachments": [`, suffix: `{"name": 1}]}`, read: checkBatch,
		},
		{
			name:   "configurations",
			shapes: append([]string{"#: {}\n", "- #\n", "[", "{a: ", "&a [*a]\n", "#: &# a\n"}, lineShapes...), prefix: "node: a\n", read: parseConfig,
		},
		{
			name: "routers", shapes: []string{"- {name: #, hosts: [#]}\n", "- {name: #, if: 'true'}\n", "- #\n", "- {#: #}\n"}, prefix: "node: a\nrouters:\n",
			read: parseConfig,
		},
		{name: "text files", shapes: lineShapes, read: func(s string) { textfile.Decode([]byte(s)) }},
		{name: "UTF-16", shapes: []string{"a\x00", "\xd8\x00"}, prefix: "\xff\xfe", read: func(s string) { textfile.Decode([]byte(s)) }},
		{
			name: "PEM files", shapes: append([]string{"-----BEGIN A-----\n", "-----BEGIN A-----\nYQ==\n-----END A-----\n"}, lineShapes...),
			read: func(s string) { textfile.DecodePEM([]byte(s)) },
		},
		{name: "Postfix's main.cf", shapes: append([]string{"# = $a\n", "a = $a\n"}, lineShapes...), read: convertPostfix},
		{
			name: "Postfix's restrictions", shapes: append([]string{"check_client_access hash:/a ", "reject_unauth_destination, "}, hostileShapes...),
			prefix: "smtpd_recipient_restrictions = ", read: convertPostfix,
		},
		{name: "Exim's configuration", shapes: append([]string{"begin acl\n", "accept hosts = #\n"}, lineShapes...), read: convertExim},
		{name: "Sendmail's configuration",
			shapes: append([]string{"define(`#', `a')dnl\n", "FEATURE(`#', `hash /#')\n", "MAILER(#)", "`"}, append(lineShapes, hostileShapes...)...),
			read: func(s string) {
				withTempFile(s, func(path string) { _, _ = sendmailconf.Convert(sendmailconf.Source{Path: path}) })
			}},
		{name: "logs of other relays", shapes: slices.Concat(logLines, lineShapes), read: parseMailLog},
		{
			name: "a line of another relay's log", shapes: hostileShapes, prefix: "Dec  1 10:00:00 a postfix/smtp[1]: A1: to=<a@b.example>, ",
			suffix: " status=sent (250 ok)\n", read: parseMailLog,
		},
		{name: "sendmail's arguments", shapes: hostileShapes, prefix: "a@b.example,", read: func(s string) {
			if call, err := sendmail.ParseCommandLine("sendmail", []string{s}); err == nil {
				call.Recipients()
			}
		}},
		{name: "sendmail's messages",
			shapes: append([]string{"To: #@b.example\n", "Bcc: #\n"}, lineShapes...), prefix: "To: a@b.example\n", read: func(s string) {
				if call, err := sendmail.ParseCommandLine("sendmail", []string{"-t"}); err == nil {
					_, _ = call.ReadMessage(strings.NewReader(s), sendmail.Account{Name: "a"}, time.Time{})
				}
			}},
		{name: "letters of applications", shapes: append([]string{"x "}, hostileShapes...), read: func(s string) {
			a := &netmail.Address{Name: s, Address: "a@b.example"}
			_, _ = (&sendapi.MIMEMessage{
				From: a, ReplyTo: []*netmail.Address{a, a}, Subject: s, Text: s, HTML: s, Fields: []sendapi.HeaderField{{Name: "X", Value: s}},
			}).Encode(1 << 40)
		}},
	}
}

// logLines holds sample log lines of Postfix, Exim and Sendmail.
var logLines = []string{
	"Dec  1 10:00:00 a postfix/smtp[1]: #: to=<#@b.example>, relay=b.example[192.0.2.1]:25, delay=1, status=sent (250 ok)\n",
	"Dec  1 10:00:00 a postfix/smtpd[1]: #: client=a[192.0.2.1]\n",
	"Dec  1 10:00:00 a sendmail[1]: #: to=<#@b.example>, relay=b.example. [192.0.2.1], stat=Sent\n",
	"2026-12-01 10:00:00 1abcde-000000000#-0000 => #@b.example R=a T=b H=b.example [192.0.2.1]\n",
	"2026-12-01 10:00:00 1abcde-000000000#-0000 <= #@b.example H=(a) [192.0.2.1] P=esmtp S=1\n",
}

// parseMailLog parses s as the log of another mail server.
func parseMailLog(s string) {
	withTempFile(s, func(path string) {
		_ = migrate.ReadLogs([]string{path}, &migrate.LogVisitor{
			Recipient: func(migrate.LogRecipient) error { return nil }, Message: func([]migrate.LogRecipient) error { return nil },
		})
	})
}

// parseTables parses s in every lookup table format.
func parseTables(s string) {
	for _, o := range []table.Options{{}, {Form: table.Nets}, {Form: table.Patterns}, {SingleLine: true, Subdomains: true, BareLocalParts: true}} {
		_, _ = table.ParsePairs(s, o)
		withTempFile(s, func(path string) { _, _ = table.Open(path, o) })
	}
}

// parseConfig loads s as a quorumta configuration file.
func parseConfig(s string) {
	withTempFile(s, func(path string) { _, _ = config.Load(path, "") })
}

// convertPostfix converts s as a Postfix main.cf.
func convertPostfix(s string) {
	withTempFile(s, func(path string) { _, _ = postfix.Convert(postfix.Source{Main: path}) })
}

// convertExim converts s as an Exim configuration.
func convertExim(s string) {
	withTempFile(s, func(path string) { _, _ = exim.Convert(exim.Source{Path: path}) })
}

// withTempFile writes s to a temporary file and calls read with its path.
func withTempFile(s string, read func(path string)) {
	withTempDir(func(dir string) {
		path := filepath.Join(dir, "file")
		if err := os.WriteFile(path, []byte(s), 0o600); err != nil {
			panic(err)
		}
		read(path)
	})
}

// withTempDir calls do with an empty temporary directory, and removes it afterward.
func withTempDir(do func(dir string)) {
	dir, err := os.MkdirTemp("", "growth-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	do(dir)
}

// batchPrefix is the beginning of a batch send request with one recipient.
const batchPrefix = `{"from": "a@a.example", "recipients": [{"to": "b@b.example", "values": {"a": "<"}}], `

// checkBatch validates text as a batch send request.
func checkBatch(text string) { _ = sendapi.CheckBatch([]byte(text), "a.example", 1<<30) }
