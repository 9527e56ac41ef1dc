package shipped

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// part is a part of a session that a quirk can replace.
type part int

const (
	hello    part = iota
	preamble      // further commands before MAIL
	sender
	parameters
	recipients
	data
	firstLine
	author
	identity // Date and Message-ID
	moreFields
	body
	lineEnds // one of the constants below
	partCount
)

// The values of lineEnds.
const (
	lfInContent  = "content"
	lfEverywhere = "everywhere"
)

// ordinary is a session without quirks. RCPT# stands for an address that identifies the session.
var ordinary = [partCount]string{
	hello: "EHLO scanner.office.example", sender: "MAIL FROM:<scan@office.example>", recipients: "RCPT TO:<RCPT#>", data: "DATA",
	author:   "From: scan@office.example\r\n",
	identity: "Date: Mon, 5 Jan 2026 10:00:00 +0000\r\nMessage-ID: <1@scanner.office.example>\r\n",
	body:     "\r\nhello\r\n",
}

// quirk is one way in which a device departs from the ordinary session.
type quirk struct {
	part part
	text string
}

// malformed lists the quirks that only a trusted device may have.
var malformed = []quirk{
	{hello, ""}, {hello, "EHLO Office Printer"}, {hello, "HELO (none)"}, {hello, "EHLO\tscanner"},
	{sender, "MAIL FROM:<scanner>"}, {sender, "MAIL FROM:<Scan <scan@office.example>>"}, {sender, "MAIL FROM:<<scan@office.example>>"},
	{sender, "MAIL FROM:< scan@office.example >"}, {sender, "MAIL FROM:<scan@office.example.>"}, {sender, `MAIL FROM:"Scan"<scan@office.example>`},
	{recipients, `RCPT TO:<"Stone, Bob" <RCPT#>>`}, {recipients, "RCPT TO:<RCPT# (Bob)>"}, {recipients, "RCPT TO:<RCPT#;>"},
	{body, "\r\n10%\r100%\r\n"}, {body, "\r\ntwice\r\r\n"},
	{lineEnds, lfInContent}, {lineEnds, lfEverywhere},
}

// unusual lists the other quirks with which Postfix relays the message.
var unusual = []quirk{
	{hello, "HELO scanner"}, {hello, "ehlo [10.0.0.1]"}, {hello, "EHLO NPI_8F2A"},
	{preamble, "RSET"}, {preamble, "NOOP\r\nEHLO again"}, {preamble, "MAIL FROM:<first@office.example>\r\nRSET"},
	{preamble, "XPRINTER"}, {preamble, "RCPT TO:<early@else.example>"}, {preamble, "DATA"},
	{sender, "mail from: <scan@office.example>"}, {sender, "MAIL FROM:scan@office.example"}, {sender, `MAIL FROM:<"floor 2"@office.example>`}, nullSender,
	{parameters, " SIZE=100"}, {parameters, " BODY=8BITMIME"}, {parameters, " AUTH=<>"}, {parameters, " RET=HDRS ENVID=7"}, {parameters, " "},
	{recipients, "rcpt to: RCPT#"}, {recipients, "RCPT TO:<RCPT#> NOTIFY=NEVER"}, {recipients, "RCPT TO:<@hub.example:RCPT#>"},
	{recipients, "RCPT TO:<RCPT#>\r\nRCPT TO:<copy-RCPT#>"}, {recipients, "RCPT TO:<>\r\nRCPT TO:<RCPT#>"},
	{data, "data "}, {recipients, "RCPT TO:<RCPT#>\r\nRCPT TO:<RCPT#>"},
	{hello, "EHLO"}, {hello, "EHLO Büro"}, {preamble, "VRFY bob@else.example"}, {preamble, "    "},
	{sender, "MAIL FROM:<scan..2.@office.example>"}, {sender, "MAIL FROM:<scan@npi_8f2a.office.example>"}, shortDomain, addressLiteral,
	{sender, "MAIL FROM:<büro@office.example>"}, {sender, "MAIL FROM:<OFFICE\\scan@office.example>"}, {sender, "MAIL FROM:<@office.example>"},
	{recipients, "RCPT TO:<RCPT#>\r\nRCPT TO:<bob>"},
	{moreFields, "Resent-Bcc: boss@office.example\r\n"},
	{body, "\r\n" + strings.Repeat("long", 300) + "\r\n"},
	{firstLine, "From scan@office.example Mon Jan  5 10:00:00 2026\r\n"}, {firstLine, "From scanner 2026-01-05\r\n"}, {firstLine, ">From scanner\r\n"},
	{author, "From: \"Scanner, 2nd floor\" <scan@office.example>\r\n"},
	blindCopy, {moreFields, "bcc: a@office.example,\r\n b@office.example\r\n"},
	{moreFields, "X-Place: B\xfcro\r\n"}, {moreFields, "To: undisclosed-recipients:;\r\n"},
	{body, "no empty line\r\n"}, {body, ""}, {body, "\r\n..\r\n..dot\r\nFrom here\r\n"},
	{body, "\r\nGr\xfc\xdfe\r\n"}, {body, "\r\n" + strings.Repeat("x", 998) + "\r\n"},
}

// rejected lists the quirks with which Postfix accepts no message.
var rejected = []quirk{
	{sender, "MAIL <scan@office.example>"}, {sender, "MAIL FROM:"}, {sender, "MAIL FROM:<scan@office..example>"},
	{parameters, " SIZE=9999999999"}, {parameters, " SIZE=big"}, {parameters, " COLOR=yes"},
	{recipients, "RCPT TO:<>"}, {recipients, "RCPT TO:<RCPT#, other@else.example>"}, {recipients, "RCPT TO:<bob@else..example>"}, {recipients, ""},
	{data, "DATA now"}, {sender, "MAIL FROM:<Office Printer@office.example>"},
	{sender, "MAIL FROM :<scan@office.example>"}, {sender, "MAIL FROM:<root@(none)>"}, {sender, "MAIL FROM:<scan@>"},
}

// Quirks that other code refers to.
var (
	nullSender     = quirk{sender, "MAIL FROM:<>"}
	emptyChunk     = quirk{data, "BDAT 0 LAST"}
	shortDomain    = quirk{sender, "MAIL FROM:<root@nas>"}
	addressLiteral = quirk{sender, "MAIL FROM:<scan@[10.20.0.9]>"}
	blindCopy      = quirk{moreFields, "Bcc: boss@office.example\r\n"}
)

// different lists the quirks that lead to a difference, with its row in the manual.
var different = []struct {
	row string
	quirk
}{
	{"Missing headers", quirk{identity, ""}},
	{"Missing headers", quirk{author, ""}},
	{"Header address without a domain", quirk{moreFields, "To: bob\r\n"}},
	{"Author without an address", quirk{author, "From: Office Printer\r\n"}},
	{"Headers of a delivered message", quirk{moreFields, "Return-Path: <old@office.example>\r\nContent-Length: 7\r\n"}},
	{"Space after a header name", quirk{moreFields, "X-Job : 7\r\n"}},
	{"NUL byte", quirk{body, "\r\nnul\x00byte\r\n"}},
	{"MIME text with a line over 998 bytes", quirk{body, "MIME-Version: 1.0\r\nContent-Type: text/html\r\n\r\n" + strings.Repeat("<br>", 310) + "\r\n"}},
	{"Missing headers", quirk{firstLine, "\xef\xbb\xbf"}},
	{"Text without a header that starts with \"From \"", quirk{firstLine, "From the backup\r\nall is well\r\n"}},
	{"Capitals in an envelope domain", quirk{sender, "MAIL FROM:<scan@OFFICE.example>"}},
	{"IP address without brackets as the sender's domain", quirk{sender, "MAIL FROM:<scan@10.20.0.9>"}},
	{"AUTH although it is not offered", quirk{preamble, "AUTH LOGIN"}},
	{"HELP", quirk{preamble, "HELP"}},
	{"EHLO name that is not UTF-8", quirk{hello, "EHLO B\xfcro"}},
	{"BDAT", emptyChunk},
}

// session is one connection of a device.
type session struct {
	id     int
	quirks []quirk
	// row names the difference that the session is expected to show, or is "".
	row string
}

// generateSessions returns a session for each quirk, and for random combinations of them.
func generateSessions(seed uint64, combinations int) []session {
	all := []session{{}}
	for _, q := range slices.Concat(malformed, unusual, rejected) {
		all = append(all, session{id: len(all), quirks: []quirk{q}})
	}
	for _, d := range different {
		all = append(all, session{id: len(all), quirks: []quirk{d.quirk}, row: d.row})
	}
	random := rand.New(rand.NewPCG(seed, 0))
	for range combinations {
		pools := [][]quirk{malformed, malformed, unusual, unusual, unusual}
		if random.IntN(6) == 0 {
			pools[0] = rejected
		}
		s := session{id: len(all)}
		for _, pool := range pools {
			if q := pool[random.IntN(len(pool))]; !s.changes(q.part) {
				s.quirks = append(s.quirks, q)
			}
		}
		all = append(all, s)
	}
	return all
}

// changes reports whether a quirk of the session replaces p.
func (s session) changes(p part) bool {
	return slices.ContainsFunc(s.quirks, func(q quirk) bool { return q.part == p })
}

// script returns the session's commands and its content, with their line endings. domain is that of the recipient.
func (s session) script(domain string) (commands []string, content string) {
	p := ordinary
	for _, q := range s.quirks {
		p[q.part] = q.text
	}
	text := strings.Join([]string{p[hello], p[preamble], p[sender] + p[parameters], p[recipients], p[data]}, "\r\n")
	text = strings.ReplaceAll(text, "RCPT#", fmt.Sprintf("u%d@%s", s.id, domain))
	end := "\r\n"
	if p[lineEnds] == lfEverywhere {
		end = "\n"
	}
	for command := range strings.SplitSeq(text, "\r\n") {
		if command != "" {
			commands = append(commands, command+end)
		}
	}
	content = strings.TrimSuffix(p[firstLine]+p[author]+p[identity]+"Subject: scan\r\n"+p[moreFields]+p[body], "\r\n")
	if p[lineEnds] != "" {
		content = strings.ReplaceAll(content, "\r\n", "\n")
	}
	return commands, content + end + "." + end
}

func (s session) String() string {
	var texts []string
	for _, q := range s.quirks {
		texts = append(texts, fmt.Sprintf("%d:%.70q", q.part, q.text))
	}
	return fmt.Sprint("session ", s.id, texts)
}
