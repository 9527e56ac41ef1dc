package api

import (
	"strings"

	"quorumta/internal/textutil"
)

// Sandbox is the sandbox of an application, or the one with which a message was accepted.
type Sandbox struct {
	// Application is the application whose entry has the sandbox.
	Application string `json:"application"`
	// To receives the mail for the recipients that are not in Except. If it is empty, that mail is dropped.
	To     string   `json:"to,omitempty"`
	Except []string `json:"except,omitempty"`
}

// Describe says what the sandbox does, in a clause that starts with "mail".
func (s *Sandbox) Describe() string {
	text := "mail"
	if len(s.Except) > 0 {
		text += " for recipients outside " + strings.Join(s.Except, ", ")
	}
	if s.To == "" {
		return text + " is dropped"
	}
	return text + " goes to " + s.To + ", once"
}

// ApplicationSandbox is the sandbox of an application, with what it has caught in the last 24 hours.
type ApplicationSandbox struct {
	Sandbox
	// Caught lists the newest messages, with only the recipients that did not get them. It is null if they are unknown.
	Caught []Found `json:"caught"`
	// Count is the number of all such messages, or a lower bound if More is set.
	Count int  `json:"count"`
	More  bool `json:"more,omitempty"`
}

// DescribeCaught says how much the sandbox has caught.
func (s *ApplicationSandbox) DescribeCaught() string {
	count := textutil.FormatCount(s.Count, "message")
	switch {
	case s.Caught == nil:
		count = "an unknown number of messages"
	case s.More:
		count = "at least " + count
	}
	return "caught " + count + " in the last 24 hours"
}
