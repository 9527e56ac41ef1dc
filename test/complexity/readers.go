package main

import (
	"slices"
	"strings"
	"time"

	"quorumta/mail"
	"quorumta/mail/feedback"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/providers"
	"quorumta/policy/taint"
	"quorumta/queue/search/syntax"
	"quorumta/security/mtasts"
	"quorumta/security/tlsrpt"
)

// hostileShapes are fragments that, when repeated, make a careless parser rescan its input: nested, repeated
// and unterminated constructs.
var hostileShapes = []string{
	"(", ")", "()", "(a ", `"`, `"" `, `\`, ",", ";", ":", "<", ">", "<>", "[", "{", "}", "=", "%", "%41", "%{", "${", "@", ".", "/", "*", "'", "+", "|",
	" ", "a ", "a", "#", "#.", "#,", "#;", "#=#;", "#=#; ", "#@b.example,", "#@#.example, ", `"#" <a@#.example>, `, "a@b.example,", "(#) a@b,", "#:;",
	"=?", "=?a?q?", "=?a?q?b", "=?a?b?YQ?=", "=?utf-8?q?=C3?= ", "=?utf-8?B?Y?==?utf-8?B?WE?=", "ü", "\xff", "\x01", "#\r\n ", "\r\n ", "\r\n\t#;",
}

// lineShapes are fragments for line-oriented formats.
var lineShapes = []string{
	"\r\n", "#\r\n", "#:#\r\n", "a: b\r\n", "a:\r\n", "a: b\r\n c\r\n", " a\r\n", "#: #\r\n",
	"--\r\n", "-\r\n", "a\n", "\r", "\x00", "#=#\r\n", "# #\n", "[#]\n", "# = $#\n", "# = a\\\n",
	"a=${b\n", `"#"` + "\n", "/#/ REJECT\n", "if /#/\n", "10.0.0.0/8 #\n", "#, #\n", "begin #\n",
}

// planted is the name of a deliberately quadratic parser, which lets the test verify that such parsers are
// detected.
const planted = "planted"

// allCases returns the test cases for all parsers of untrusted or operator-written text.
func allCases() []parserCase {
	table := providers.Default()
	list := []parserCase{
		{name: planted, shapes: []string{"a"}, read: func(s string) {
			for i := range s {
				strings.Count(s[i:], "b")
				for range s[i:] {
					continue
				}
			}
		}},
		{name: "addresses", shapes: hostileShapes, prefix: "a@b.example", read: parseAddress},
		{name: "encoded words", shapes: hostileShapes, read: func(s string) {
			header.DecodeWords(s)
			header.DecodeWordsJoined(s)
			header.DecodeCharset("utf-7", header.DecodePercent(s))
		}},
		{name: "search words", shapes: hostileShapes, read: func(s string) { _, _ = syntax.Parse(s, time.Time{}) }},
		{name: "replies of hosts", shapes: append([]string{"too many ", `"a"@`, "a@b "}, hostileShapes...), prefix: "421 4.7.0 ", read: func(s string) {
			reply, _ := providers.ParseReply(s)
			table.Classify(providers.Source{Provider: "gmail", Relay: true}, reply)
		}},
		{name: "verdicts", shapes: hostileShapes, prefix: "550 5.7.1 ", read: func(s string) { _, _, _ = policy.ParseVerdict(s) }},
		{name: "MTA-STS records", shapes: hostileShapes, prefix: "v=STSv1; id=", read: func(s string) { _, _ = mtasts.ParseRecord([]string{s, s}) }},
		{
			name: "MTA-STS policies", shapes: append([]string{"mx: #.example\r\n"}, lineShapes...), prefix: "version: STSv1\r\nmode: enforce\r\n",
			read: func(s string) { _, _ = mtasts.ParsePolicy([]byte(s)) },
		},
		{
			name: "TLS report records", shapes: append([]string{"mailto:#@b.example,"}, hostileShapes...), prefix: "v=TLSRPTv1; rua=",
			read: func(s string) { _, _ = tlsrpt.ParseRecord([]string{s}) },
		},
	}
	return slices.Concat(list, messageCases(), recordCases(), localInputCases(), smtpCases(), replyCases(), feedbackCases())
}

// feedbackCases returns the test cases for parsing bounces and complaints.
func feedbackCases() []parserCase {
	const report = "Content-Type: multipart/report; boundary=b\r\n\r\n--b\r\nContent-Type: "
	read := func(s string) { _, _ = feedback.Read(strings.NewReader(s)) }
	shapes := append([]string{
		"<#@b.example>:\r\n", "a@b.example 550 5.1.1 #\r\n", "Received: by a id #\r\n", "Original-Rcpt-To: #@b.example\r\n",
		"Final-Recipient: rfc822; #@b.example\r\nAction: failed\r\n", "--b\r\n\r\n", "a@", "mail to ",
	}, lineShapes...)
	return []parserCase{
		{name: "bounces in plain text", shapes: shapes, prefix: "From: MAILER-DAEMON\r\nSubject: failure\r\n\r\n", read: read},
		{name: "status notifications", shapes: shapes, prefix: report + "message/delivery-status\r\n\r\n", read: read},
		{name: "feedback reports", shapes: shapes, prefix: report + "message/feedback-report\r\n\r\nFeedback-Type: abuse\r\n", read: read},
	}
}

// parseAddress runs every address parser and formatter on s.
func parseAddress(s string) {
	if a, err := mail.ParseAddress(s); err == nil {
		_, _ = a.HostName()
		_ = a.Key()
	}
	_, _ = taint.ParseAddress(s)
	mail.EncodeORCPT("rfc822;" + s)
	mail.Fold(s)
	mail.SyntaxProblem(s)
	mail.Printable(s)
	mail.EncodeUTF8XText(mail.EncodeXText(strings.ToValidUTF8(s, "?")))
}
