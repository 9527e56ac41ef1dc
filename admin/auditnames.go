package admin

import (
	"encoding/json"
	"io"
	"maps"
	"slices"

	"quorumta/admin/api"
)

// rollbackCommand is the stored name of "cluster config rollback".
const rollbackCommand = "cluster config back"

// AuditWording returns the wording of the actions of all procedures, and of those that are recorded elsewhere.
func AuditWording() api.Wording {
	all := api.Wording{
		webLoginCommand: "Logged in", "logout": "Logged out", "connect": "Connected", "audit records lost": "Lost audit records",
		"cluster join": "Admitted node", "recover": "Recovered the cluster from", "cluster restore": "Restored a backup on",
		"export CSV": "Exported a search", "lift": "Removed the suppression of",
	}
	for _, p := range procedures {
		maps.Copy(all, p.wording)
	}
	return all
}

// jsonFields holds the JSON keys of a request that its audit record has not used yet.
type jsonFields map[string]any

// take removes a key and returns its text.
func (f jsonFields) take(key string) string {
	text, _ := f[key].(string)
	delete(f, key)
	return text
}

// nameQueueAction returns the command of an api.ActionRequest.
func nameQueueAction(_ string, fields jsonFields) string { return "queue " + fields.take("act") }

// nameSuspension returns the command of an api.SuspendRequest.
func nameSuspension(command string, fields jsonFields) string {
	if fields["end"] == true {
		command = "site resume"
	}
	delete(fields, "end")
	return command
}

// pauseCommands maps the results of nameSuspension to the commands of a team, which pauses its application.
var pauseCommands = map[string]string{"site suspend": "app pause", "site resume": "app resume"}

// nameGrant returns the command of an api.AccessRequest, which asks for a token unless it has a key.
func nameGrant(command string, fields jsonFields) string {
	if fields.take("key") == "" {
		return "cluster token"
	}
	return command
}

// nameDeniedQueueAction keeps a denied caller from choosing the text of the command.
func nameDeniedQueueAction(command string, _ io.Reader) string {
	if slices.Contains([]string{"queue hold", "queue release", "queue retry", "queue remove"}, command) {
		return command
	}
	return "queue"
}

// nameDeniedGrant covers tokens and certificates, because only the unread request tells them apart.
func nameDeniedGrant(string, io.Reader) string { return "grant access" }

// nameDeniedPush recognizes the push of an earlier configuration as a rollback.
func nameDeniedPush(command string, body io.Reader) string {
	var q api.PushRequest
	if json.NewDecoder(body).Decode(&q) == nil && q.Number != 0 {
		return rollbackCommand
	}
	return command
}

// nameDeniedConfirmation recognizes the rollback of a pending push.
func nameDeniedConfirmation(command string, body io.Reader) string {
	var q api.ConfirmRequest
	if json.NewDecoder(body).Decode(&q) == nil && q.Rollback {
		return rollbackCommand
	}
	return command
}
