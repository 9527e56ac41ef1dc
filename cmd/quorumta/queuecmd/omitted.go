package queuecmd

import (
	"fmt"
	"io"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
	"quorumta/queue/search/syntax"
)

// printOmitted prints a line for each recipient of a message that was rejected or discarded.
func printOmitted(w io.Writer, a *api.Acceptance) {
	for _, x := range a.Omitted {
		line := x.State + ": " + x.Address
		if x.State == syntax.Suppressed {
			line += ", by the suppression list of its application"
		} else if x.Rule != "" {
			line += ", by rule " + x.Rule
		}
		if x.Reply != "" {
			line += ": " + x.Reply
		}
		fmt.Fprintln(w, mail.Printable(line))
	}
	if a.MoreOmitted > 0 {
		fmt.Fprintln(w, "further recipients that were rejected or discarded:", a.MoreOmitted)
	}
}

// omittedNote returns the text that follows the recipients of a search result, or "" if all were queued.
func omittedNote(m *api.Found) string {
	var notes []string
	for _, x := range m.Omitted {
		notes = append(notes, x.Address+" "+x.State)
	}
	if m.MoreOmitted > 0 {
		notes = append(notes, fmt.Sprintf("%d more not queued", m.MoreOmitted))
	}
	if notes == nil {
		return ""
	}
	return " (" + mail.Printable(strings.Join(notes, ", ")) + ")"
}
