package setup

import (
	"encoding/json"
	"fmt"
	"time"

	"quorumta/config/value"
)

// ListenerSettings returns the settings of l for ListenerTemplate.More. The values are JSON, which is valid YAML.
func ListenerSettings(l *value.Listener) map[string]string {
	settings := map[string]string{}
	set := func(key string, value any, isSet bool) {
		if text, err := json.Marshal(value); isSet && err == nil {
			settings[key] = string(text)
		}
	}
	set("banner", l.Banner, l.Banner != "")
	set("bare_lf", l.BareLF, l.BareLF != "")
	set("logins", l.Logins, len(l.Logins) > 0)
	set("plaintext_logins", l.PlaintextAuth, l.PlaintextAuth != "")
	set("strict", l.Strict, l.Strict != "")
	set("fallback_queue", l.FallbackQueue, l.FallbackQueue != "")
	set("no_wait", l.NoWait, l.NoWait != "")
	set("reverse_dns", l.ReverseDNS, l.ReverseDNS != nil)
	set("deduplicate", l.Deduplicate, l.Deduplicate != "")
	set("mode", l.Mode, l.Mode != "")
	if t := l.TLS; t != nil && (t.MinVersion != "" || len(t.Ciphers) > 0) {
		section := map[string]any{"mode": l.TLSMode()}
		if t.MinVersion != "" {
			section["min"] = t.MinVersion
		}
		if len(t.Ciphers) > 0 {
			section["ciphers"] = t.Ciphers
		}
		set("tls", section, true)
	}
	limits := map[string]int{}
	for key, n := range map[string]int{"message": int(l.Limits.MessageSize), "recipients": l.Limits.Recipients, "per_client": l.Limits.PerClient} {
		if n > 0 {
			limits[key] = n
		}
	}
	set("limits", limits, len(limits) > 0)
	set("priority", l.Priority, l.Priority != "")
	if r := l.FutureRelease; r != nil {
		set("future_release", map[string]string{"from": r.From, "max": formatSeconds(r.Max)}, true)
	}
	if d := l.DeliverBy; d != nil {
		set("deliver_by", map[string]string{"from": d.From, "min": formatSeconds(d.Min)}, true)
	}
	if s := l.Submission; s != nil {
		set("submission", submissionSection(s), true)
	}
	return settings
}

// formatSeconds formats d as whole seconds, such as "90s".
func formatSeconds(d value.Duration) string { return fmt.Sprintf("%ds", time.Duration(d)/time.Second) }

// submissionSection returns a listener's submission settings without the host-specific drop directory.
func submissionSection(s *value.Submission) map[string]any {
	section := map[string]any{}
	if s.From != "" {
		section["from"] = s.From
	}
	if s.HeadersFrom != "" {
		section["headers_from"] = s.HeadersFrom
	}
	if s.UnqualifiedFor != nil {
		section["unqualified_for"] = s.UnqualifiedFor
	}
	if c := s.Sendmail; c != nil {
		command := map[string]any{"remove_arguments": c.RemoveArguments, "full_name": c.FullName, "own_sender": c.OwnSender}
		if c.TrustedUsers != nil {
			command["trusted_users"] = c.TrustedUsers
		}
		if c.SenderHeader != "" {
			command["sender_header"] = c.SenderHeader
		}
		section["sendmail"] = command
	}
	if s.Domain != "" {
		section["domain"] = s.Domain
	}
	if s.HideClient {
		section["hide_client"] = true
	}
	if s.HeadersRemove != nil {
		section["headers_remove"] = s.HeadersRemove
	}
	return section
}
