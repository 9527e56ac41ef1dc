package queuecmd

import (
	"fmt"
	"io"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
)

// printSandbox prints what a message's sandbox does, unless s is nil.
func printSandbox(w io.Writer, s *api.Sandbox) {
	if s == nil {
		return
	}
	line := "sandbox of " + s.Application + ": mail"
	if len(s.Except) > 0 {
		line += " for recipients outside " + strings.Join(s.Except, ", ")
	}
	if s.To == "" {
		line += " is dropped"
	} else {
		line += " goes to " + s.To + ", once"
	}
	fmt.Fprintln(w, mail.Printable(line))
}
