package queuecmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"quorumta/admin/api"
	"quorumta/delivery/explain"
	"quorumta/mail"
)

// waitDescriptions maps the API's wait reasons to readable text.
var waitDescriptions = map[string]string{
	"release":    "waits to be released",
	"answer":     "is being delivered",
	"routing":    "is being routed",
	"site":       "waits while its destination is backing off after failures",
	"connection": "waits for a connection",
	"order":      "waits for a suspension to end",
	"host":       "waits because its next hop has been failing",
	"time":       "waits for its next attempt",
	"date":       "waits for the release time that the sender requested",
	"key":        "waits for a missing encryption key",
	"sweep":      "is due",
}

// describeWait says what a recipient waits for, with the details in parentheses.
func describeWait(w *api.WaitReason) string {
	description := cmp.Or(waitDescriptions[w.Kind], "waits: "+w.Kind)
	if w.Pause {
		description = "waits for a pause to end"
	}
	if w.Reason != "" {
		description += " (" + w.Reason + ")"
	}
	return description
}

// printWaits prints, for each waiting recipient, why it is waiting and when it will be retried, warned about
// or bounced.
func printWaits(out io.Writer, m *api.Message) error {
	for _, r := range m.Recipients {
		w := r.WaitReason
		if w == nil {
			continue
		}
		route, err := routeLines(r.Route)
		if err != nil {
			return err
		}
		lines := []string{describeWait(w)}
		if w.Until != nil {
			lines = append(lines, "next at "+formatTime(w.Until))
		}
		if r.FirstFailed != nil {
			lines = append(lines, fmt.Sprintf("first failure %s, last failure %s: %s",
				formatTime(r.FirstFailed), formatTime(r.LastFailed), formatLastFailure(r)))
		}
		if w.Expires != nil && r.FirstFailed == nil {
			lines = append(lines, "will bounce at "+formatTime(w.Expires)+", the deadline that the sender requested")
		}
		if w.Expires != nil && r.FirstFailed != nil {
			rule := "default retry schedule"
			if w.Rule != "" {
				rule = "retry rule " + w.Rule
			}
			if w.Step != "" {
				rule += ", step " + w.Step
			}
			lines = append(lines, rule+"; bounces at the first failure after "+formatTime(w.Expires))
		}
		if w.WarnAt != nil && r.FirstFailed == nil {
			lines = append(lines, "the sender gets a delay warning at "+formatTime(w.WarnAt)+", as requested")
		}
		if w.WarnAt != nil && r.FirstFailed != nil {
			lines = append(lines, "the sender gets a delay warning at the first attempt after "+formatTime(w.WarnAt))
		}
		lines = append(lines, route...)
		for i, line := range lines {
			begin := "<" + r.Address + "> "
			if i > 0 {
				begin = "    "
			}
			if _, err := fmt.Fprintln(out, begin+mail.Printable(line)); err != nil {
				return err
			}
		}
	}
	return nil
}

// routeLines decodes a JSON routing trace and formats it as lines of text.
func routeLines(raw json.RawMessage) ([]string, error) {
	if len(raw) == 0 {
		return nil, nil
	}
	var t explain.Trace
	if err := json.Unmarshal(raw, &t); err != nil {
		return nil, fmt.Errorf("cannot parse the route that the node returned: %w", err)
	}
	return t.Lines(), nil
}

// formatTime formats t in RFC 3339 form.
func formatTime(t *api.Time) string { return t.Format(time.RFC3339) }

// formatLastFailure returns the error category, host and reply of a recipient's last failed attempt.
func formatLastFailure(r api.Recipient) string {
	description := r.Error
	if r.Host != "" {
		description += " at " + r.Host
	}
	return strings.TrimSuffix(description+": "+r.Reply, ": ")
}

// holdingRule names the rule that has held a recipient. Its record does not say which kind of rule it is.
func holdingRule(r *api.Recipient) string {
	for _, action := range r.PolicyActions {
		if action.Hold && action.Rule != "" {
			return "the policy rule or rate limit " + action.Rule
		}
	}
	return "a policy rule or rate limit"
}

// waitReason returns a short explanation of why a recipient is still queued, or "" if it has completed. If the
// node gave no reason, it is derived from the recipient's state.
func waitReason(m *api.Message, r *api.Recipient, now time.Time) string {
	state := recipientState(m, r, now)
	var reason string
	switch {
	case state == "held" && r.HeldBy != "":
		reason = strings.TrimSuffix("put on hold by "+r.HeldBy+": "+r.HeldReason, ": ")
	case state == "held" && r.State == "held":
		reason = "held by " + holdingRule(r) + " until released"
	case state == "held" && m.HeldBy == "":
		reason = strings.TrimSuffix("put on hold: "+m.HeldReason, ": ")
	case state == "held":
		reason = strings.TrimSuffix("put on hold by "+m.HeldBy+": "+m.HeldReason, ": ")
	case state == "restored":
		reason = "restored from a backup; waits for queue release --restored"
	case r.WaitReason != nil:
		reason = describeWait(r.WaitReason)
		switch until := r.WaitReason.Until; {
		case until != nil && r.WaitReason.Kind == "time":
			reason += " at " + formatShortTime(until.Local(), now)
		case until != nil:
			reason += " until " + formatShortTime(until.Local(), now)
		}
	case state == "in_flight":
		reason = waitDescriptions["answer"]
	case state == "deferred":
		reason = waitDescriptions["time"] + " at " + formatShortTime(r.Due.Local(), now)
	case state == "due":
		reason = waitDescriptions["sweep"]
	}
	return reason
}
