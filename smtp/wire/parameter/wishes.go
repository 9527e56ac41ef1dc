package parameter

import (
	"slices"
	"strconv"
	"strings"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/mail"
)

// longestHold is the largest interval that can be written (RFC 4865, section
// 4): nine digits of seconds.
const longestHold = 999_999_999 * time.Second

// Offers are the extensions that not every client is offered. Zero: none.
type Offers struct {
	// Withheld are extensions that others are offered, by their keywords in EHLO, in
	// upper case; their parameters are unknown to this client's server.
	Withheld []string
	// Auth: a client may say who has submitted its message (RFC 4954, section 5).
	Auth bool
	// Hold is for how long a client may have its message held back (RFC 4865),
	// in whole seconds.
	Hold time.Duration
	// Priority: a client may say how urgent its message is (RFC 6710).
	Priority bool
	// DeliverBy: a client may say by when its message is to be delivered (RFC 2852),
	// and get it back otherwise, if that is Least from now at least.
	DeliverBy bool
	Least     time.Duration
}

// Wishes are what MAIL says that go-smtp's contract has no words for.
type Wishes struct {
	// Release is when the message is to be released (RFC 4865); zero: at once.
	Release time.Time
	// QueueOnly is the private parameter XQUEUEONLY, which "sendmail -odq" sends: a queue run
	// may deliver the message before Release.
	QueueOnly bool
	// Priority is that of the message (RFC 6710, which has the parameter at MAIL;
	// go-smtp has it at RCPT).
	Priority mail.Priority
	// DeliverBy is by when it is to be delivered (RFC 2852, which has the parameter
	// at MAIL; go-smtp has it at RCPT).
	DeliverBy mail.DeliverBy
	// Author is who has written the message, as the client says (RFC 4954, section 5); "" where
	// it does not know, or says nothing.
	Author string
}

// Withholds reports whether an extension is withheld.
func (o Offers) Withholds(keyword string) bool { return slices.Contains(o.Withheld, keyword) }

// extensionOf are the extensions that parameters belong to, of those that may be
// withheld.
var extensionOf = map[string]string{
	"RET": "DSN", "ENVID": "DSN", "NOTIFY": "DSN", "ORCPT": "DSN", "SMTPUTF8": "SMTPUTF8",
}

// knows reports whether a parameter belongs to nothing that is withheld.
func (o Offers) knows(p parameter) bool {
	return len(o.Withheld) == 0 || !o.Withholds(extensionOf[p.keyword])
}

// Extensions are the lines of the answer to EHLO at the time now.
func (o Offers) Extensions(now time.Time) []string {
	var list []string
	if o.Hold > 0 {
		hold := min(o.Hold, longestHold).Truncate(time.Second)
		list = append(list, "FUTURERELEASE "+strconv.FormatInt(int64(hold/time.Second), 10)+" "+now.Add(hold).UTC().Format(time.RFC3339), "XQUEUEONLY")
	}
	if o.Priority {
		list = append(list, "MT-PRIORITY")
	}
	switch least := o.Least / time.Second; {
	case o.DeliverBy && least > 0:
		list = append(list, "DELIVERBY "+strconv.FormatInt(int64(least), 10))
	case o.DeliverBy:
		list = append(list, "DELIVERBY")
	}
	return list
}

// wish reads a parameter that not every client is offered.
func (o Offers) wish(w *Wishes, p parameter, now time.Time) *gosmtp.SMTPError {
	switch {
	case p.keyword == "AUTH" && o.Auth:
		// It is passed on to filters, and believed by nobody: section 5 leaves that to those who
		// trust the client.
		who, ok := decodeXtext(p.value)
		if !ok || who == "" {
			return badAuth.reply()
		}
		if who != "<>" {
			w.Author = who
		}
		return nil
	case p.keyword == "HOLDFOR" && o.Hold > 0:
		seconds, err := strconv.ParseUint(p.value, 10, 32)
		if err != nil || len(p.value) > 9 || seconds == 0 {
			return badHoldFor.reply()
		}
		return o.hold(w, now.Add(time.Duration(seconds)*time.Second), now)
	case p.keyword == "HOLDUNTIL" && o.Hold > 0:
		until, err := time.Parse(time.RFC3339, p.value)
		if err != nil {
			return badHoldUntil.reply()
		}
		return o.hold(w, until.UTC(), now)
	case p.keyword == "XQUEUEONLY" && o.Hold > 0 && p.value == "":
		w.QueueOnly = true
		return nil
	case p.keyword == "MT-PRIORITY" && o.Priority:
		n, err := strconv.Atoi(p.value)
		if err != nil || n < int(mail.LowestPriority) || n > int(mail.HighestPriority) || strings.HasPrefix(p.value, "+") {
			return badPriority.reply()
		}
		w.Priority = mail.Priority(n)
		return nil
	case p.keyword == "BY" && o.DeliverBy:
		return o.by(w, p.value, now)
	}
	return Unknown()
}

// hold takes a time of release. One that has come means that there is nothing
// to wait for: clocks differ, and a message may have been under way for long.
func (o Offers) hold(w *Wishes, until, now time.Time) *gosmtp.SMTPError {
	switch {
	case !w.Release.IsZero():
		return twice.reply() // RFC 4865, section 4: one of the two
	case until.Sub(now) > o.Hold:
		return tooFar.reply()
	}
	w.Release = until
	return nil
}

// by takes a time by which to deliver: seconds from now, of one to nine digits, and
// what is to be done then (RFC 2852, section 4). Where the sender is to be told
// alone, the time may have passed on the way here.
func (o Offers) by(w *Wishes, value string, now time.Time) *gosmtp.SMTPError {
	digits, mode, _ := strings.Cut(strings.ToUpper(value), ";")
	seconds, err := strconv.ParseInt(digits, 10, 64)
	mode, trace := strings.CutSuffix(mode, "T")
	if err != nil || len(strings.TrimLeft(digits, "+-")) > 9 || mode != "N" && mode != "R" {
		return badBy.reply()
	}
	w.DeliverBy = mail.DeliverBy{At: now.Add(time.Duration(seconds) * time.Second).UTC(), Return: mode == "R", Trace: trace}
	switch {
	case mode == "R" && seconds <= 0:
		return badBy.reply()
	case mode == "R" && time.Duration(seconds)*time.Second < o.Least:
		return tooSoon.reply()
	}
	return nil
}

// agree reports whether the wishes can be met together: a message that is held back
// until the time by which it is to be delivered, or longer, cannot be in time,
// whatever is to become of it then (RFC 4865, section 5.2.2).
func (w *Wishes) agree(now time.Time) *gosmtp.SMTPError {
	if !w.DeliverBy.IsZero() && w.Release.After(now) && !w.Release.Before(w.DeliverBy.At) {
		return never.reply()
	}
	return nil
}
