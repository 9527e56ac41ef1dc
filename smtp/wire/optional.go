package wire

import (
	"slices"
	"strconv"
	"strings"
	"time"

	gosmtp "github.com/emersion/go-smtp"

	"quorumta/mail"
)

// maxHold is the longest interval that nine digits of seconds can express (RFC 4865, section 4).
const maxHold = 999_999_999 * time.Second

// minRetryTokenLen is the least length of a retry token. All clients share one name space, so a short token could collide.
const minRetryTokenLen = 32

// Offers describes the extensions that depend on the client. The zero value adds and withholds none.
type Offers struct {
	// Withheld lists the uppercase EHLO keywords not offered to this client. Their parameters are treated as
	// unknown.
	Withheld []string
	// Auth allows the AUTH parameter (RFC 4954, section 5).
	Auth bool
	// MaxHold is the longest future release (RFC 4865), in whole seconds.
	MaxHold time.Duration
	// Priority allows MT-PRIORITY (RFC 6710).
	Priority bool
	// DeliverBy allows BY (RFC 2852). MinDeliverBy is its minimum time in return mode.
	DeliverBy    bool
	MinDeliverBy time.Duration
	// PrivateExtension is the EHLO line of a private extension that has no commands or parameters, or "".
	PrivateExtension string
	// RetryToken allows the private parameter XRETRYTOKEN.
	RetryToken bool
}

// ExtraMailOptions holds the MAIL parameters that go-smtp's MailOptions lacks.
type ExtraMailOptions struct {
	// ReleaseAt is the release time (RFC 4865); zero means immediately.
	ReleaseAt time.Time
	// QueueOnly is the private parameter XQUEUEONLY, which "sendmail -odq" sends: a queue run
	// may deliver the message before ReleaseAt.
	QueueOnly bool
	// RetryToken is the private parameter XRETRYTOKEN: a secret that the sendmail command sends with every attempt
	// to submit one message.
	RetryToken string
	// Priority is MT-PRIORITY. RFC 6710 puts it on MAIL, but go-smtp on RCPT.
	Priority mail.Priority
	// DeliverBy is the BY deadline. RFC 2852 puts it on MAIL, but go-smtp on RCPT.
	DeliverBy mail.DeliverBy
	// Author is the submitter claimed in the AUTH parameter (RFC 4954, section 5), or "".
	Author string
}

// Withholds reports whether an extension is withheld.
func (o Offers) Withholds(keyword string) bool { return slices.Contains(o.Withheld, keyword) }

// extensionByParameter maps parameters to their extension, if that can be withheld.
var extensionByParameter = map[string]string{
	"RET": "DSN", "ENVID": "DSN", "NOTIFY": "DSN", "ORCPT": "DSN", "SMTPUTF8": "SMTPUTF8",
}

// allows reports whether p does not belong to a withheld extension.
func (o Offers) allows(p esmtpParameter) bool {
	return len(o.Withheld) == 0 || !o.Withholds(extensionByParameter[p.keyword])
}

// Extensions returns the EHLO lines for the optional extensions at the time now.
func (o Offers) Extensions(now time.Time) []string {
	var list []string
	if o.MaxHold > 0 {
		hold := min(o.MaxHold, maxHold).Truncate(time.Second)
		list = append(list, "FUTURERELEASE "+strconv.FormatInt(int64(hold/time.Second), 10)+" "+now.Add(hold).UTC().Format(time.RFC3339), "XQUEUEONLY")
	}
	if o.PrivateExtension != "" {
		list = append(list, o.PrivateExtension)
	}
	if o.RetryToken {
		list = append(list, "XRETRYTOKEN")
	}
	if o.Priority {
		list = append(list, "MT-PRIORITY")
	}
	switch minimum := o.MinDeliverBy / time.Second; {
	case o.DeliverBy && minimum > 0:
		list = append(list, "DELIVERBY "+strconv.FormatInt(int64(minimum), 10))
	case o.DeliverBy:
		list = append(list, "DELIVERBY")
	}
	return list
}

// parseOptional stores in extra a parameter of an extension that depends on the client.
func (o Offers) parseOptional(extra *ExtraMailOptions, p esmtpParameter, now time.Time) *gosmtp.SMTPError {
	switch {
	case p.keyword == "AUTH" && o.Auth:
		// The value is passed to filters but not trusted. Section 5 leaves that to servers that trust the
		// client.
		identity, ok := decodeXtext(p.value)
		if !ok || identity == "" {
			return badAuth.reply()
		}
		if identity != "<>" {
			extra.Author = identity
		}
		return nil
	case p.keyword == "HOLDFOR" && o.MaxHold > 0:
		seconds, err := strconv.ParseUint(p.value, 10, 32)
		if err != nil || len(p.value) > 9 || seconds == 0 {
			return badHoldFor.reply()
		}
		return o.setRelease(extra, now.Add(time.Duration(seconds)*time.Second), now)
	case p.keyword == "HOLDUNTIL" && o.MaxHold > 0:
		until, err := time.Parse(time.RFC3339, p.value)
		if err != nil {
			return badHoldUntil.reply()
		}
		return o.setRelease(extra, until.UTC(), now)
	case p.keyword == "XQUEUEONLY" && o.MaxHold > 0 && p.value == "":
		extra.QueueOnly = true
		return nil
	case p.keyword == "XRETRYTOKEN" && o.RetryToken && len(p.value) >= minRetryTokenLen:
		extra.RetryToken = p.value
		return nil
	case p.keyword == "MT-PRIORITY" && o.Priority:
		n, err := strconv.Atoi(p.value)
		if err != nil || n < int(mail.LowestPriority) || n > int(mail.HighestPriority) || strings.HasPrefix(p.value, "+") {
			return badPriority.reply()
		}
		extra.Priority = mail.Priority(n)
		return nil
	case p.keyword == "BY" && o.DeliverBy:
		return o.parseDeliverBy(extra, p.value, now)
	}
	return unknownParameterReply()
}

// setRelease validates and stores a release time. A time in the past is allowed, since clocks differ and the
// message may have been delayed.
func (o Offers) setRelease(extra *ExtraMailOptions, until, now time.Time) *gosmtp.SMTPError {
	switch {
	case !extra.ReleaseAt.IsZero():
		return paramDuplicate.reply() // RFC 4865, section 4: only one of HOLDFOR and HOLDUNTIL
	case until.Sub(now) > o.MaxHold:
		return releaseTooLate.reply()
	}
	extra.ReleaseAt = until
	return nil
}

// parseDeliverBy parses BY: up to nine digits of seconds from now, and a mode (RFC 2852, section 4). In notify
// mode the deadline may already have passed.
func (o Offers) parseDeliverBy(extra *ExtraMailOptions, value string, now time.Time) *gosmtp.SMTPError {
	digits, mode, _ := strings.Cut(strings.ToUpper(value), ";")
	seconds, err := strconv.ParseInt(digits, 10, 64)
	mode, trace := strings.CutSuffix(mode, "T")
	if err != nil || len(strings.TrimLeft(digits, "+-")) > 9 || (mode != "N" && mode != "R") {
		return badBy.reply()
	}
	extra.DeliverBy = mail.DeliverBy{At: now.Add(time.Duration(seconds) * time.Second).UTC(), Return: mode == "R", Trace: trace}
	switch {
	case mode == "R" && seconds <= 0:
		return badBy.reply()
	case mode == "R" && time.Duration(seconds)*time.Second < o.MinDeliverBy:
		return deadlineTooSoon.reply()
	}
	return nil
}

// validate rejects a future release time that is not before the delivery deadline, in either mode (RFC 4865,
// section 5.2.2).
func (extra *ExtraMailOptions) validate(now time.Time) *gosmtp.SMTPError {
	if !extra.DeliverBy.IsZero() && extra.ReleaseAt.After(now) && !extra.ReleaseAt.Before(extra.DeliverBy.At) {
		return deadlineBeforeRelease.reply()
	}
	return nil
}
