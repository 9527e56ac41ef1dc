package outgoing

import (
	"slices"
	"strings"

	"quorumta/mail/header"
)

// recipientFields lists the header fields from which a next hop may take recipients that are not in the envelope.
var recipientFields = []string{
	"X-SMTPAPI",                     // SendGrid
	"X-MSYS-API",                    // SparkPost and Bird
	"X-MC-BccAddress",               // Mandrill
	"X-Mailgun-Recipient-Variables", // Mailgun
	"X-MJ-TemplateErrorReporting",   // Mailjet
	"X-SIB-API",                     // Brevo
	"Bcc", "Resent-Bcc",
}

const (
	// disabledPrefix precedes the name of a disabled field.
	disabledPrefix = "X-Disabled-"
	// maxDisabledBytes limits the values of all disabled fields. A provider would have removed them, but now they count
	// toward the header limit of each later server.
	maxDisabledBytes = 8 << 10
)

// disableRecipientFields renames the recipientFields, so that a tester can still read them.
func (d *draft) disableRecipientFields() {
	namesRecipients := func(f header.Field) bool { return f.HasAnyName(recipientFields) }
	if !slices.ContainsFunc(d.header, namesRecipients) {
		return
	}
	kept := make(header.Header, 0, len(d.header))
	room := maxDisabledBytes
	for _, f := range d.header {
		switch {
		case !namesRecipients(f):
			kept = append(kept, f)
		case len(f) <= room:
			kept = append(kept, disabledPrefix+f)
			room -= len(f)
		case room > 0:
			value := f.Value()
			value = strings.ToValidUTF8(value[:min(len(value), room)], "")
			kept = append(kept, header.NewField(disabledPrefix+f.Name(), value+" ...").Folded())
			room = 0
		}
	}
	d.header = kept
	d.changed = true
}
