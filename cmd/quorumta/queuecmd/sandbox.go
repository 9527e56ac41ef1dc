package queuecmd

import (
	"fmt"
	"io"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/mail"
)

// printSandbox prints what a message's sandbox does, unless s is nil.
func printSandbox(w io.Writer, s *api.Sandbox) {
	if s == nil {
		return
	}
	fmt.Fprintln(w, mail.Printable("sandbox of "+s.Application+": "+s.Describe()))
}

// describeAppSandbox returns the lines of "app show" about a sandbox.
func describeAppSandbox(s *api.ApplicationSandbox) []string {
	lines := []string{s.Describe(), s.DescribeCaught()}
	for i := range s.Caught {
		m := &s.Caught[i]
		line := fmt.Sprintf("%s %s %s", m.ID, m.At.UTC().Format(time.RFC3339), strings.Join(m.To, ", "))
		if more := m.Recipients - len(m.To); more > 0 {
			line += fmt.Sprintf(" and %d more", more)
		}
		lines = append(lines, line)
	}
	return lines
}
