package webui

import (
	"net/url"
	"strings"

	"quorumta/admin/api"
	"quorumta/mail"
)

// probeAddress stands for a new recipient in a dry run. No message has it.
const probeAddress = "new-recipient@quorumta.invalid"

// mayAddRecipients reports whether the user may send a message to a new address. That also depends on the message's
// quarantine, so dryRun must try it with the given address if the user cannot override one.
func mayAddRecipients(v *pageRequest, show *api.ShowResponse, dryRun func(address string) error) bool {
	owner := ownerOf(show)
	return v.user.HasPrivilege(api.PrivilegeNewRecipients, owner) &&
		(v.user.HasPrivilege(api.PrivilegeReleaseQuarantine, owner) || dryRun(probeAddress) == nil)
}

// noNewRecipientsHint ends the hint of a form whose user cannot add recipients.
const noNewRecipientsHint = " Your permissions do not allow sending this message to other addresses; a cluster administrator can."

// recipientsField returns the field in which a user edits a list of recipients.
func recipientsField(hint string, addresses []string) field {
	return field{
		Name: "recipients", Label: "Recipients", Hint: hint + " Write one per line. You can change, add or remove addresses.",
		Multiline: true, Required: true, Value: strings.Join(addresses, "\n"),
	}
}

// recipientCheckboxes returns the field in which a user chooses among existing recipients.
func recipientCheckboxes(hint string, addresses []string) field {
	f := field{Name: "recipients", Label: "Recipients", Hint: hint + noNewRecipientsHint}
	for _, address := range addresses {
		f.Checkboxes = append(f.Checkboxes, checkbox{Value: address, Checked: true})
	}
	return f
}

// enteredRecipients returns the addresses in either kind of field.
func enteredRecipients(f url.Values) []string {
	return uniqueLines(strings.Join(f["recipients"], "\n"))
}

// pendingRecipients returns a message's pending and held recipients.
func pendingRecipients(show *api.ShowResponse) (all []string) {
	if show != nil && show.Message != nil {
		for i := range show.Message.Recipients {
			if r := &show.Message.Recipients[i]; r.State == "pending" || r.State == "held" {
				all = append(all, r.Address)
			}
		}
	}
	return all
}

// editField returns the field for the recipients of a queued message.
func editField(v *pageRequest, id mail.MessageID, show *api.ShowResponse) field {
	const hint = "The recipients that are still queued."
	dryRun := func(address string) error {
		_, err := v.api.Change(api.WithoutAudit(v.Context()), api.ProcQueueEdit, api.EditRequest{ID: id, Add: []string{address}, DryRun: true})
		return err
	}
	if mayAddRecipients(v, show, dryRun) {
		return recipientsField(hint, pendingRecipients(show))
	}
	return recipientCheckboxes(hint+" Clear those that must not get the message.", pendingRecipients(show))
}
