package wire

import (
	"slices"
	"strconv"
	"strings"
	"time"

	gosmtp "github.com/emersion/go-smtp"
)

const (
	// maxEnvID and maxORCPT are the length limits of RFC 3461, sections 4.4 and 4.2.
	maxEnvID = 100
	maxORCPT = 500
)

// esmtpParameter is one ESMTP parameter (RFC 5321, section 4.1.2).
type esmtpParameter struct {
	keyword  string // in upper case
	value    string
	hasValue bool
}

// parseParameters splits s into parameters, and rejects bad syntax and duplicates.
func parseParameters(s string) ([]esmtpParameter, *gosmtp.SMTPError) {
	var list []esmtpParameter
	for word := range strings.FieldsSeq(s) {
		var p esmtpParameter
		p.keyword, p.value, p.hasValue = strings.Cut(word, "=")
		p.keyword = strings.ToUpper(p.keyword)
		if !isParameterKeyword(p.keyword) || (p.hasValue && (p.value == "" || strings.Contains(p.value, "="))) {
			return nil, paramSyntax.reply()
		}
		for _, other := range list {
			if other.keyword == p.keyword {
				return nil, paramDuplicate.reply()
			}
		}
		list = append(list, p)
	}
	return list, nil
}

// isParameterKeyword reports whether s is a valid uppercase esmtp-keyword.
func isParameterKeyword(s string) bool {
	for i, c := range []byte(s) {
		alnum := (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9')
		if !alnum && (c != '-' || i == 0) {
			return false
		}
	}
	return s != ""
}

// ParseMailParameters parses the parameters of MAIL for a client with the given offers. Relative times start at now. An error
// is the reply to send.
func ParseMailParameters(s string, offers Offers, now time.Time) (*gosmtp.MailOptions, ExtraMailOptions, *gosmtp.SMTPError) {
	var params ExtraMailOptions
	list, rejection := parseParameters(s)
	if rejection != nil {
		return nil, params, rejection
	}
	opts := &gosmtp.MailOptions{}
	for _, p := range list {
		rejection := unknownParameterReply()
		if offers.allows(p) {
			rejection = setMailOption(opts, p)
		}
		if rejection == &paramErrorReplies[paramUnknown] {
			rejection = offers.parseOptional(&params, p, now)
		}
		if rejection != nil {
			return nil, params, rejection
		}
	}
	return opts, params, params.validate(now)
}

// setMailOption stores a MAIL parameter in opts. It returns unknownParameterReply() for one that it does not handle.
func setMailOption(opts *gosmtp.MailOptions, p esmtpParameter) *gosmtp.SMTPError {
	switch p.keyword {
	case "SIZE":
		size, err := strconv.ParseUint(p.value, 10, 63)
		if err != nil {
			return badSize.reply()
		}
		opts.Size = int64(size)
	case "BODY":
		opts.Body = gosmtp.BodyType(strings.ToUpper(p.value))
		switch opts.Body {
		case gosmtp.Body7Bit, gosmtp.Body8BitMIME: // supported
		case gosmtp.BodyBinaryMIME:
			return unknownParameterReply()
		default:
			return badBody.reply()
		}
	case "SMTPUTF8":
		if p.hasValue {
			return paramSyntax.reply()
		}
		opts.UTF8 = true
	case "REQUIRETLS":
		if p.hasValue {
			return paramSyntax.reply()
		}
		opts.RequireTLS = true
	case "RET":
		opts.Return = gosmtp.DSNReturn(strings.ToUpper(p.value))
		if opts.Return != gosmtp.DSNReturnFull && opts.Return != gosmtp.DSNReturnHeaders {
			return badRet.reply()
		}
	case "ENVID":
		id, ok := decodeXtext(p.value)
		if !ok || id == "" || len(p.value) > maxEnvID {
			return badEnvID.reply()
		}
		opts.EnvelopeID = id
	default:
		return unknownParameterReply()
	}
	return nil
}

// ParseRcptParameters parses the parameters of RCPT for a client with the given offers. An error is the reply to send.
func ParseRcptParameters(s string, offers Offers) (*gosmtp.RcptOptions, *gosmtp.SMTPError) {
	list, rejection := parseParameters(s)
	if rejection != nil {
		return nil, rejection
	}
	opts := &gosmtp.RcptOptions{}
	for _, p := range list {
		if !offers.allows(p) {
			return nil, unknownParameterReply()
		}
		switch p.keyword {
		case "NOTIFY":
			var ok bool
			opts.Notify, ok = parseNotify(p.value)
			if !ok {
				return nil, badNotify.reply()
			}
		case "ORCPT":
			kind, address, ok := parseORCPT(p.value)
			if !ok || len(p.value) > maxORCPT {
				return nil, badORCPT.reply()
			}
			opts.OriginalRecipientType = kind
			opts.OriginalRecipient = address
		default:
			return nil, unknownParameterReply()
		}
	}
	return opts, nil
}

// parseNotify parses NOTIFY: either NEVER or a list of the other values (RFC 3461, section 4.1).
func parseNotify(s string) ([]gosmtp.DSNNotify, bool) {
	var list []gosmtp.DSNNotify
	for word := range strings.SplitSeq(strings.ToUpper(s), ",") {
		n := gosmtp.DSNNotify(word)
		switch n {
		case gosmtp.DSNNotifySuccess, gosmtp.DSNNotifyFailure, gosmtp.DSNNotifyDelayed, gosmtp.DSNNotifyNever: // valid
		default:
			return nil, false
		}
		if slices.Contains(list, n) {
			return nil, false
		}
		list = append(list, n)
	}
	return list, len(list) == 1 || !slices.Contains(list, gosmtp.DSNNotifyNever)
}

// parseORCPT parses an address type and an address, in xtext (RFC 3461, section 4.2) or a form of RFC 6533,
// section 3.
func parseORCPT(s string) (kind gosmtp.DSNAddressType, address string, ok bool) {
	name, encoded, _ := strings.Cut(s, ";")
	name = strings.ToUpper(name)
	if !isParameterKeyword(name) || encoded == "" {
		return "", "", false
	}
	kind = gosmtp.DSNAddressType(name)
	if kind == gosmtp.DSNAddressTypeUTF8 {
		address, ok = decodeUTF8Xtext(encoded)
	} else {
		address, ok = decodeXtext(encoded)
	}
	return kind, address, ok
}
