package sendmail

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"quorumta/mail"
)

// printContent prints a message's header (vh), body (vb) or both (vc), like Exim's -M options.
func (p *program) printContent(ctx context.Context, id, part string) error {
	var response struct {
		Text  []byte `json:"text"`
		Whole bool   `json:"whole"`
	}
	q := struct {
		ID string `json:"id"`
		By string `json:"by"`
	}{id, currentAccount().Name}
	if err := callAPI(ctx, p.conf.AdminSocket, "QueueContent", q, &response); err != nil {
		return err
	}
	text := bytes.ReplaceAll(response.Text, []byte("\r\n"), []byte("\n"))
	header, body, _ := bytes.Cut(text, []byte("\n\n"))
	out := mail.NewTerminalWriter(p.stdout)
	var err error
	switch part {
	case "vh":
		_, err = fmt.Fprint(out, formatEximHeader(string(header)))
	case "vb":
		_, err = out.Write(body)
	default:
		_, err = out.Write(text)
	}
	if err == nil && !response.Whole && part != "vh" {
		_, err = fmt.Fprintln(p.stderr, "output truncated: only the first 1 MiB of the message is shown")
	}
	return err
}

// formatEximHeader prefixes each header field with its length, as in Exim's spool files.
func formatEximHeader(header string) string {
	var b strings.Builder
	field := ""
	end := func() {
		if field != "" {
			fmt.Fprintf(&b, "%03d  %s", len(field), field)
		}
		field = ""
	}
	for line := range strings.Lines(strings.TrimSuffix(header, "\n") + "\n") {
		if line[0] != ' ' && line[0] != '\t' {
			end()
		}
		field += line
	}
	end()
	return b.String()
}
