package route

import (
	"fmt"
	"strings"

	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
	"quorumta/policy/taint"
)

// RecipientSettings holds the settings that a router attaches to the recipients it takes, for use by transports and DSNs.
// Empty fields have no effect.
type RecipientSettings struct {
	// ErrorsTo yields the reverse-path, which receives DSNs. An empty result means the null sender.
	ErrorsTo *policy.Text
	// Add lists header fields to add, each as "Name: value".
	Add []*policy.Text
	// Remove lists the names of header fields to remove. A trailing * matches any suffix.
	Remove []string
	// Data is passed to the transport and to later routers. Taint markers identify the parts that come from
	// the message.
	Data *policy.Text
	// Journal yields the archives that receive a journal report. Only Preview evaluates it.
	Journal *policy.Template
}

// eval evaluates the settings for one recipient. An error indicates a configuration problem.
func (s *RecipientSettings) eval(f *policy.Input) (mail.Handling, error) {
	h := mail.Handling{Remove: s.Remove}
	if s.ErrorsTo != nil {
		text, err := s.ErrorsTo.EvalMarked(f)
		if err != nil {
			return h, fmt.Errorf("errors_to: %w", err)
		}
		a, err := taint.ParseAddress(text)
		if err != nil || (a.Domain == "" && !a.IsNull()) {
			return h, fmt.Errorf("errors_to: %q is not a valid mail address", taint.Unmark(text))
		}
		h.ErrorsTo = &a
	}
	for _, field := range s.Add {
		text, err := field.EvalMarked(f)
		if err != nil {
			return h, fmt.Errorf("headers_add: %w", err)
		}
		if text == "" {
			continue
		}
		if name, _, _ := strings.Cut(text, ":"); taint.IsTainted(name) {
			return h, fmt.Errorf("headers_add: the header name %q is built from message data, which is not allowed; use a fixed name", taint.Unmark(name))
		}
		text = taint.Unmark(text)
		if err := checkHeaderField(text); err != nil {
			return h, fmt.Errorf("headers_add: %w", err)
		}
		h.Add = append(h.Add, text)
	}
	var err error
	h.Data, err = s.Data.EvalMarked(f)
	if err != nil {
		return h, fmt.Errorf("address_data: %w", err)
	}
	return h, nil
}

// checkHeaderField verifies that text is a header field on a single line, so that client input cannot inject another
// field (RFC 5322, section 2.2).
func checkHeaderField(text string) error {
	name, _, ok := strings.Cut(text, ":")
	if !ok || !header.IsName(name) {
		return fmt.Errorf(`invalid header %q; expected "Name: value"`, text)
	}
	if strings.ContainsAny(text, "\r\n\x00") {
		return fmt.Errorf("header %s has more than one line", name)
	}
	return nil
}
