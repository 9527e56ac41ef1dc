package wire

import (
	"cmp"
	"slices"
	"strings"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/mail"
	"quorumta/telemetry/transcript"
)

// transcriber describes a connection's commands and replies to a transcript. A command is rebuilt from the parts
// that are known to be harmless. SASL responses and content are not read as commands, and so never get here, unless
// the client sends them unasked.
type transcriber struct {
	*transcript.Session
	// desynchronized is set from a line that is not a command to the next lone dot. The client may be sending a message,
	// some of whose lines resemble commands.
	desynchronized bool
	// shown is set if the transcript has the whole current command.
	shown bool
	// untrustedReply is set while a reply is sent whose text a rule or filter may have written.
	untrustedReply bool
}

// isUnsupportedVerb reports whether verb is a command of other mail servers.
func isUnsupportedVerb(verb string) bool {
	return slices.Contains([]string{"LHLO", "XCLIENT", "XFORWARD", "PROXY"}, verb)
}

// transcribeCommand records a command line. cmd is the zero value if the line is malformed.
func (c *Conn) transcribeCommand(cmd *command) {
	t := &c.transcript
	t.shown = false
	if verbLabel(cmd.verb) == "?" && !isUnsupportedVerb(cmd.verb) {
		// Such a line may be message content, so later arguments are withheld too until a lone dot ends it.
		t.desynchronized = cmd.verb != "." || cmd.arg != ""
		t.Add(transcript.Client, "[not a valid command; withheld]")
		return
	}
	if !t.Active() {
		return
	}
	arg := transcript.Withheld
	if cmd.arg == "" || !t.desynchronized {
		arg = describeArgument(cmd)
	}
	t.shown = !strings.Contains(arg, transcript.Withheld)
	t.Add(transcript.Client, strings.TrimSpace(cmd.verb+" "+arg))
}

// describeArgument returns the argument of a command, up to the first part that may be confidential.
func describeArgument(cmd *command) string {
	first, _, _ := strings.Cut(cmd.arg, " ")
	end := 0
	switch cmd.verb {
	case "EHLO", "HELO":
		end = len(first)
	case "AUTH":
		if isKnownMechanism(strings.ToUpper(first)) {
			end = len(first)
		}
	case "BDAT":
		if _, _, ok := parseChunk(cmd.arg); ok {
			end = len(cmd.arg)
		}
	case "MAIL":
		end = envelopeEnd(cmd.arg, "FROM:")
	case "RCPT":
		end = envelopeEnd(cmd.arg, "TO:")
	}
	if end == len(cmd.arg) {
		return cmd.arg
	}
	return strings.TrimSpace(strings.TrimSpace(cmd.arg[:end]) + " " + transcript.Withheld)
}

// isKnownMechanism reports whether name is a SASL mechanism that mail clients use.
func isKnownMechanism(name string) bool {
	return slices.Contains([]string{
		"PLAIN", "LOGIN", mechanismExternal, "CRAM-MD5", "DIGEST-MD5", "NTLM", "GSSAPI", "XOAUTH2", "OAUTHBEARER", "SCRAM-SHA-1", "SCRAM-SHA-256",
	}, name)
}

// envelopeEnd returns the length of the path and the known parameters at the start of the argument of MAIL or RCPT.
func envelopeEnd(arg, keyword string) int {
	if len(arg) < len(keyword) || !strings.EqualFold(arg[:len(keyword)], keyword) {
		return 0
	}
	_, rest, ok := cutPath(arg, keyword)
	if !ok {
		_, rest, _ = strings.Cut(arg, " ")
	}
	known := []string{"", "SIZE", "BODY", "SMTPUTF8", "REQUIRETLS", "RET", "ENVID", "NOTIFY", "ORCPT", "HOLDFOR", "HOLDUNTIL", "BY", "MT-PRIORITY"}
	for rest != "" {
		word, after, _ := strings.Cut(rest, " ")
		name, _, _ := strings.Cut(strings.ToUpper(word), "=")
		if word != "AUTH=<>" && (strings.HasPrefix(word, "=") || !slices.Contains(known, name)) {
			break
		}
		rest = after
	}
	return len(arg) - len(rest)
}

// transcribeReply records a reply, after a placeholder for the SASL response that it answers, if any.
func (c *Conn) transcribeReply(code int, enhanced gosmtp.EnhancedCode, text string) {
	t := &c.transcript
	if c.current.verb == "AUTH" || c.current.verb == "CONNECT" {
		t.SetLogin(mail.FoldLogin(cmp.Or(c.login, c.claimedUser)))
	}
	if !t.Active() {
		return
	}
	if c.progress.last().code == 334 && c.current.verb == "AUTH" {
		t.Add(transcript.Client, transcript.Withheld)
	}
	if c.current.verb == "DOT" {
		t.Add(transcript.Client, "[content withheld]")
	}
	if t.untrustedReply && code >= 400 && (!t.shown || c.current.verb == "DOT") {
		text = transcript.MaskUnknownWords(text)
	}
	for line := range strings.Lines(string(appendReply(nil, code, enhanced, text))) {
		t.Add(transcript.Server, strings.TrimSpace(line))
	}
	if code == 235 {
		t.Add(transcript.Note, "logged in as "+c.login)
	}
}
