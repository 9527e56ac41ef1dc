package api

// pastTense maps audited commands to their wording in the audit log.
var pastTense = map[string]string{
	"queue hold": "Held", "queue release": "Released", "queue retry": "Retried", "queue remove": "Removed", "queue resume": "Released from restore hold",
	"queue bounce": "Bounced", "queue reroute": "Rerouted", "queue edit": "Edited the recipients of", "queue resend": "Resent",
	"queue dismiss": "Dismissed", "queue dead-letters": "Listed dead letters", "suppression list": "Listed suppressions", "suppression remove": "Removed suppressions",
	"queue import": "Imported", "site suspend": "Suspended", "site resume": "Resumed", "site reroute": "Rerouted the domain", "read content": "Read the content of",
	"cluster drain": "Stopped", "cluster remove": "Removed node", "cluster transfer": "Transferred shard leadership to", "cluster backup": "Started a backup",
	"cluster config push": "Pushed", "cluster config confirm": "Confirmed", "cluster config back": "Rolled back", "cluster token": "Created a token", "cluster certificate issue": "Issued a certificate for",
	"cluster access revoke": "Revoked access for", "view": "Created a web UI login link", "lift": "Removed the suppression of",
	"cluster access allow": "Allowed web UI logins for", "cluster join": "Admitted node", "recover": "Recovered the cluster from", "cluster restore": "Restored a backup on",
	"transcript": "Started the SMTP capture", "transcript --stop": "Stopped the SMTP capture", "transcript --show": "Read the SMTP capture", "transcript --list": "Listed SMTP captures",
	"login": "Logged in", "logout": "Logged out", "connect": "Connected", "audit records lost": "Lost audit records",
	"search": "Searched messages", "search rejections": "Searched rejections", "queue list": "Listed the queue", "queue show": "Read the history of",
	"events": "Read events", "export events": "Exported events", "export CSV": "Exported a search",
}

// PastTenseAction returns what the record's action has done, in the past tense, or "" if it has had no effect or has no
// wording. The web UI shows it, and a search of the audit log finds it.
func (a *AuditRecord) PastTenseAction() string {
	switch {
	case a.Action == "site reroute" && a.Arguments == "" && a.Error == "":
		return "Restored normal routing for"
	// Command differs from Action if the push was a rollback.
	case a.Action == "cluster config push" && a.Command() != a.Action && a.Error == "":
		return "Rolled back to an earlier configuration, now stored as"
	case a.Count > 0, a.Error == "" && (len(a.Notes()) == 0 || a.Repeats > 0):
		return pastTense[a.Action]
	}
	return ""
}
