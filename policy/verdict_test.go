package policy

import (
	"reflect"
	"strings"
	"testing"

	"quorumta/mail"
)

// Actions mean the same as in Postfix and Sendmail, except that OK does not permit relaying.
func TestParseAccessActions(t *testing.T) {
	refused, deferred := Reject.Reply(), Defer.Reply()
	for text, want := range map[string]struct {
		do    Verdict
		reply mail.Reply
	}{
		"":                              {},
		"  ":                            {},
		"OK":                            {},
		"ok":                            {},
		"DUNNO":                         {},
		"Dunno looked at":               {},
		"RELAY":                         {do: Accept},
		"accept":                        {do: Accept},
		"DISCARD":                       {do: Discard},
		"discard spam":                  {do: Discard},
		"HOLD look at it":               {do: Hold},
		"REJECT":                        {Reject, refused},
		"Reject":                        {Reject, refused},
		"REJECT Not with us":            {Reject, mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Not with us"}},
		"reject 5.1.8 No such sender":   {Reject, mail.Reply{Code: 550, Enhanced: "5.1.8", Text: "No such sender"}},
		"REJECT 4.1.8 Sender":           {Reject, mail.Reply{Code: 550, Enhanced: "5.1.8", Text: "Sender"}},
		"DEFER":                         {Defer, deferred},
		"DEFER Later":                   {Defer, mail.Reply{Code: 451, Enhanced: "4.7.1", Text: "Later"}},
		"550":                           {Reject, refused},
		"550 5.7.1 Not with us":         {Reject, mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "Not with us"}},
		"554 Not with us":               {Reject, mail.Reply{Code: 554, Enhanced: "5.7.1", Text: "Not with us"}},
		"450 4.2.0 Greylisted":          {Defer, mail.Reply{Code: 450, Enhanced: "4.2.0", Text: "Greylisted"}},
		"421 Go away":                   {Defer, mail.Reply{Code: 421, Enhanced: "4.7.1", Text: "Go away"}},
		"ERROR:5.1.1:550 No such user":  {Reject, mail.Reply{Code: 550, Enhanced: "5.1.1", Text: "No such user"}},
		"error:550 No such user":        {Reject, mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "No such user"}},
		`ERROR:"550 We take no spam"`:   {Reject, mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "We take no spam"}},
		"ERROR:4.2.2:450 Mailbox full":  {Defer, mail.Reply{Code: 450, Enhanced: "4.2.2", Text: "Mailbox full"}},
		"550 5.7.1 two\r\n250 2.0.0 Ok": {Reject, mail.Reply{Code: 550, Enhanced: "5.7.1", Text: "two  250 2.0.0 Ok"}},
	} {
		do, reply, err := ParseVerdict(text)
		if err != nil || do != want.do || reply != want.reply {
			t.Errorf("%q: got %q %+v, %v; want %q %+v", text, do, reply, err, want.do, want.reply)
		}
	}
	for text, want := range map[string]Action{
		"1234567890":                         {},
		"# left in May":                      {},
		"permit":                             {},
		"PREPEND X-A: b":                     {PrependField: "X-A: b"},
		"redirect ann@corp.example":          {RedirectTo: "ann@corp.example"},
		"BCC ann@corp.example":               {Bcc: "ann@corp.example"},
		"FILTER smtp:[127.0.0.1]:10025":      {NextHop: "smtp:[127.0.0.1]:10025"},
		"INFO odd":                           {LogText: "odd"},
		"WARN odd":                           {LogText: "odd", Warn: true},
		"WARN":                               {Warn: true},
		"DEFER_IF_PERMIT 4.2.0 Greylisted":   {Verdict: "defer", IfLaterVerdict: "accept", Reply: mail.Reply{Code: 451, Enhanced: "4.2.0", Text: "Greylisted"}},
		"defer_if_reject":                    {Verdict: "defer", IfLaterVerdict: "reject", Reply: deferred},
		"reject_unverified_sender, reject":   {Restrictions: []string{"reject_unverified_sender", "reject"}},
		"warn_if_reject reject_rbl_client x": {Restrictions: []string{"warn_if_reject", "reject_rbl_client", "x"}},
	} {
		if got, err := ParseAction(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v; want %+v", text, got, err, want)
		}
	}
	for _, text := range []string{
		"REDIRECT", "BCC ", "FILTER", "PREPEND", "yes", "250 2.0.0 Ok", "5500 text", "55 text", "ERROR",
		"ERROR:", "ERROR:5.7.1:250 Ok", "REJECTED", "RELAYS", "smtp:[mail.example]", "no OK",
	} {
		if do, reply, err := ParseVerdict(text); err == nil || do != "" || reply != (mail.Reply{}) || !strings.Contains(err.Error(), ": expected ") {
			t.Errorf("%q: got %q %+v, %v; want an error that says what is expected", text, do, reply, err)
		}
	}
}

func TestPlainRefusalsAreValidActions(t *testing.T) {
	found := 0
	for _, word := range []string{"REJECT", "defer", "DISCARD", "HOLD", "421", "450", "550", "554", "250", "OK", "RELAY", "REJECTED", "reject_x"} {
		for _, rest := range []string{"", " ", " go away", " 5.7.1 no", " 4.", ", permit", " \x00"} {
			if !IsPlainRejection(word + rest) {
				continue
			}
			found++
			if verdict, _, err := ParseVerdict(word + rest); err != nil || verdict == Accept {
				t.Errorf("ParseVerdict(%q) = %q, %v; want a refusal", word+rest, verdict, err)
			}
		}
	}
	if found == 0 {
		t.Error("IsPlainRefusal() recognizes nothing")
	}
}
