package queue

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/queue/state"
)

func editAddress(s string) mail.Address {
	a, err := mail.ParseAddress(s)
	if err != nil {
		panic(err)
	}
	return a
}

// parseRequest parses "-drop", "+add" and "old=new".
func parseRequest(text string) *RecipientEdit {
	var w RecipientEdit
	for word := range strings.FieldsSeq(text) {
		switch old, newer, both := strings.Cut(word, "="); {
		case both:
			w.Replace = append(w.Replace, Replacement{editAddress(old), editAddress(newer)})
		case word[0] == '-':
			w.Drop = append(w.Drop, editAddress(word[1:]))
		default:
			w.Add = append(w.Add, editAddress(word[1:]))
		}
	}
	return &w
}

func format(e *event.Edited) string {
	if e == nil {
		return "nothing"
	}
	s := fmt.Sprint("of ", e.ExpectedCount, ": drop ", e.Drop)
	for _, a := range e.Add {
		s += fmt.Sprintf(", <%s> for %d %s %d", a.Address, a.Replaces, a.Original, a.Notify)
	}
	return s
}

// The message goes to a (in flight), b (NOTIFY=SUCCESS), c (delivered), and twice to d, once as an alias's
// command.
func TestPlan(t *testing.T) {
	m := &state.Message{Recipients: []state.Recipient{
		{Address: editAddress("a@x"), Phase: state.InFlight},
		{Address: editAddress("b@x"), Notify: mail.NotifySuccess},
		{Address: editAddress("c@x"), Phase: state.Delivered},
		{Address: editAddress("d@x")},
		{Address: editAddress("d@x"), Parent: 3, Item: "|cat"},
	}}
	never, success := mail.NotifyNever, mail.NotifySuccess
	for _, test := range []struct {
		request string
		since   int
		want    string
	}{
		{"-a@x -d@X", 0, "of 5: drop [0 3]"},
		{"+b@x", 0, "nothing"},
		{"+new@x +new@x", 0, fmt.Sprintf("of 5: drop [], <new@x> for 0  %d", never)},
		{"+c@x", 0, fmt.Sprintf("of 5: drop [], <c@x> for 0  %d", never)},
		{"b@x=e@x", 0, fmt.Sprintf("of 5: drop [], <e@x> for 2 rfc822;b@x %d", success)},
		{"-b@x +b@x", 0, fmt.Sprintf("of 5: drop [1], <b@x> for 0  %d", never)},
		{"b@x=d@x", 0, "of 5: drop [1]"},
		{"b@x=c@x", 0, "of 5: drop [1]"},
		{"b@x=e@x d@x=e@x", 0, fmt.Sprintf("of 5: drop [3], <e@x> for 2 rfc822;b@x %d", success)},
		{"b@x=d@x d@x=b@x", 0, fmt.Sprintf("of 5: drop [], <d@x> for 2 rfc822;b@x %d, <b@x> for 4 rfc822;d@x 0", success)},
		{"-c@x", 0, "the recipients were not changed: <c@x> is not a queued recipient of this message"},
		{"a@x=e@x", 0, "the recipients were not changed: delivery to <a@x> is in progress; hold the message, wait for the attempt to finish, then try again"},
		{"-b@x b@x=e@x", 0, "the recipients were not changed: <b@x> was specified twice"},
		{"", 0, "the recipients were not changed: specify recipients to drop, add or replace"},
		{strings.Repeat("+n@x ", 1001), 0, "the recipients were not changed: 1001 recipients were specified, but the limit is 1000"},
		// An earlier try may have been committed when there were two or three recipients.
		{"-c@x +c@x", 2, "nothing"},
		{"-c@x +c@x", 3, fmt.Sprintf("of 5: drop [], <c@x> for 0  %d", never)},
		{"c@x=d@x", 3, "nothing"},
	} {
		e, err := planEdit(m, parseRequest(test.request), test.since)
		got := format(e)
		if err != nil {
			got = err.Error()
		}
		if got != test.want || err != nil && !errors.Is(err, ErrRefused) {
			t.Errorf("Plan(%.40s) since %d:\n got %s\nwant %s", test.request, test.since, got, test.want)
		}
	}
	m.Recipients = make([]state.Recipient, maxRecipientsAfterEdit)
	if _, err := planEdit(m, parseRequest("+one@x"), 0); !errors.Is(err, ErrRefused) {
		t.Errorf("Plan() beyond the recipient limit = %v, want ErrRefused", err)
	}
}
