package main

import (
	"bufio"
	"context"
	"io"
	"strings"
	"time"

	"quorumta/delivery/outgoing"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/mail/parts"
	"quorumta/mail/submission"
	"quorumta/policy"
	"quorumta/policy/rewrite"
	"quorumta/security/authresults"
	"quorumta/security/dkim"
	"quorumta/smtp"
)

// noLimit is a limit larger than any input used here.
const noLimit = 1 << 30

// messageCases returns the test cases for message parsers, each with a header field or MIME part of
// unbounded length.
func messageCases() []parserCase {
	message := newMessageParser(rewriteAllRules())
	list := []parserCase{
		{
			name: "headers", shapes: append([]string{
				"From: #@b.example\r\n", "Authentication-Results: #; a=b\r\n", "DKIM-Signature: #=#\r\n",
				"ARC-Seal: i=1; #=#\r\n", "Content-Type: a/b; name=#.#\r\n", "Received: by #\r\n",
			}, lineShapes...),
			suffix: "\r\n\r\nx\r\n", read: message,
		},
		{
			name: "parts", shapes: append([]string{
				"--e\r\n\r\n", "--e\r\nContent-Type: a/b; name=#.#\r\n\r\n#\r\n", "--e\r\nContent-Type: message/rfc822\r\n\r\n", "--e--\r\n", "--#\r\n",
			}, lineShapes...),
			prefix: "Content-Type: multipart/mixed; boundary=e\r\n\r\n", read: message,
		},
		{
			name: "nesting parts", shapes: []string{
				"Content-Type: multipart/mixed; boundary=#\r\n\r\n--#\r\n", "Content-Type: message/rfc822\r\n\r\n",
				"Content-Type: message/rfc822\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n",
			}, read: message,
		},
		{
			name: "base64", shapes: []string{"YWFh\r\n", "=", "Y=", "UEsDBA==", " "},
			prefix: "Content-Type: a/b; name=a.zip\r\nContent-Transfer-Encoding: base64\r\n\r\n", read: message,
		},
		{
			name: "quoted-printable", shapes: []string{"=41", "=", "=\r\n", "= ", "=4"},
			prefix: "Content-Transfer-Encoding: quoted-printable\r\n\r\n", read: message,
		},
	}
	for _, begin := range []string{
		"From: a@b.example ", "From: <", "To: ", "Subject: ", "Received: ", "Authentication-Results: ",
		"ARC-Authentication-Results: i=1; ", "Message-ID: ", "X-Ü: ", "Content-Transfer-Encoding: ",
		"Content-Type: a/b; name=", `Content-Type: a/b; name="`,
		"Content-Disposition: a; filename*=", "Content-Disposition: a; filename*0*=a.b; ", "Content-Type: multipart/mixed; ",
	} {
		list = append(list, parserCase{
			name: begin, shapes: append([]string{"name*#=#;", "name=.#;", "filename*1=.#;"}, hostileShapes...),
			prefix: begin, suffix: "\r\n\r\nx\r\n", read: message,
		})
	}
	signature := "DKIM-Signature: v=1; a=rsa-sha256; d=b.example; s=s; bh=YQ==; b=YQ==; h=From:"
	return append(list,
		parserCase{
			name: "signed fields", shapes: append([]string{"#:", "X:"}, hostileShapes...),
			prefix: signature, suffix: "\r\nFrom: a@b.example\r\n\r\nx\r\n", read: message,
		},
		parserCase{
			name: "fields that are signed", shapes: []string{"X: #\r\n", "#: #\r\n"}, prefix: signature + strings.Repeat(":X", 2000) + "\r\n",
			suffix: "\r\n\r\nx\r\n", read: message,
		},
	)
}

// rewriteAllRules returns rewrite rules that change every address in the headers.
func rewriteAllRules() rewrite.Rules {
	env, err := policy.NewEnv(nil, nil)
	if err != nil {
		panic(err)
	}
	to, err := env.AddressText(`"x." + address.local + "@c.example"`)
	if err != nil {
		panic(err)
	}
	all, err := env.AddressCondition("")
	if err != nil {
		panic(err)
	}
	return rewrite.Rules{{Name: "all", If: all, To: to, Places: rewrite.Headers}}
}

// newMessageParser returns a function that processes a message as SMTP sessions, filters and deliveries do.
func newMessageParser(rewrites rewrite.Rules) func(text string) {
	return func(text string) {
		parseContent(text)
		h, err := header.Read(bufio.NewReader(strings.NewReader(text)), noLimit)
		if err != nil {
			return
		}
		parseFields(h)
		rules := submission.Rules{Domain: "b.example"}
		completed := rules.CompleteHeader(h, submission.Origin{ID: "1", From: mail.Address{Local: "a", Domain: "b.example"}})
		changed, _, _ := rewrites.RewriteHeader(&policy.Input{}, completed, false)
		_, _ = io.Copy(io.Discard, header.ApplyEdits(strings.NewReader(text), header.Diff(h, changed)))
		r := authresults.Results{Hostname: "b.example", ARC: authresults.ARC{Result: authresults.Fail}}
		verifySignatures(r.Stamp(h))
	}
}

// parseContent runs the header scanner, the MIME parser and the 7-bit conversion planner on a message.
func parseContent(text string) {
	var seen smtp.HeaderScanner
	seen.Scan([]byte(text))
	_ = seen.Subject()
	_, _ = parts.Read(strings.NewReader(text))
	if survey, err := outgoing.ScanContent(strings.NewReader(text)); err == nil {
		_, _ = survey.Plan(outgoing.ConversionRequirements{SevenBit: true, Lines: true})
	}
}

// parseFields runs the address and text parsers on every field of h.
func parseFields(h header.Header) {
	header.ValuesByName(h.Bytes())
	for _, f := range h {
		value := f.Value()
		for domain := range header.AuthorDomains(value) {
			_ = domain
		}
		header.UnqualifiedMailboxes(value)
		header.EncodeNames(value)
		header.NewFoldedField("X", f.Text())
	}
}

// verifySignatures parses and verifies the DKIM and ARC signatures in h, none of which is valid.
func verifySignatures(h header.Header) {
	for i, f := range h.All("DKIM-Signature") {
		if s, err := dkim.ParseSignature(f); err == nil && i < 10 {
			_ = s.Verify(h, nil, []string{"v=DKIM1; p=YQ=="}, time.Time{})
		}
	}
	chain := dkim.ReadChain(h)
	none := func(context.Context, string) ([]string, error) { return nil, dkim.ErrNoRecord }
	_, _, _ = chain.Verify(context.Background(), h, nil, none, time.Time{})
	dkim.TrustedAuthResults(h, []string{"b.example"})
}
