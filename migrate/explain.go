package migrate

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
)

var (
	// keyPath matches an explanation that consists only of a key of the generated configuration.
	keyPath = lazyregexp.New(`^[a-z]+(\[\])?(\.[a-z_0-9]+(\[\])?)*$`)
	// namedRow matches an explanation that only names a rule, router, listener or transport.
	namedRow = lazyregexp.New(`^the (rule|router|listener|transport) ([\w .-]+)$`)
)

// maxListed limits the rows or values that one report line lists.
const maxListed = 12

// maxQuotedBytes is the length of the longest value or condition that a report line repeats from the configuration.
const maxQuotedBytes = 100

// quoteOr returns text, or substitute if that is too long to repeat.
func quoteOr(text, substitute string) string {
	if len(text) > maxQuotedBytes {
		return substitute
	}
	return text
}

// Explain expands each report line that only names a key or row of the generated configuration, so that it
// describes the value or row. Call it after the configuration is complete.
func (r *Result) Explain() {
	all := r.tree()
	rules := map[ReportEntry][]Mapping{} // keyed by source file and line
	for _, row := range slices.Concat(r.Connect, r.Rcpt, r.Content) {
		from, _ := row.Get("").(ReportEntry)
		at := ReportEntry{File: from.File, Line: from.Line}
		rules[at] = append(rules[at], row)
	}
	named := map[string][]Mapping{}
	for kind, rows := range map[string][]Mapping{"rule": r.Rcpt, "router": r.Routers, "listener": r.Listeners, "transport": r.Transports} {
		for _, row := range rows {
			name, _ := row.Get("name").(string)
			for _, n := range slices.Compact([]string{name, uniqueSuffix.ReplaceAllString(name, "")}) {
				named["the "+kind+" "+n] = append(named["the "+kind+" "+n], row)
			}
		}
	}
	values := map[string]string{} // by key path
	for i := range r.Report {
		l := &r.Report[i]
		row := namedRow.FindStringSubmatch(l.Reason)
		own := rules[ReportEntry{File: l.File, Line: l.Line}]
		section, key, _ := strings.Cut(l.Reason, "[].")
		owners := named["the "+strings.TrimSuffix(section, "s")+" "+l.Parent]
		if l.Outcome != Converted {
			continue
		}
		if row != nil {
			l.Reason = describeRows(row[1], named[l.Reason])
			continue
		}
		if !keyPath.MatchString(l.Reason) {
			continue
		}
		switch {
		case strings.HasPrefix(l.Reason, "policy.") && len(own) > 0:
			l.Reason = describeRows("rule", own)
		case l.Parent != "" && len(owners) > 0:
			l.Reason = describeSetting(l.Reason, valuesAt(owners, strings.Split(key, ".")))
		case l.Parent != "" && strings.HasPrefix(l.Reason, "policy."):
			l.Reason = "converted as part of the preceding " + l.Parent + " statement"
		case strings.HasPrefix(l.Reason, "policy.") && key == "":
			l.Reason = "no separate rule is needed in " + l.Reason
		default:
			if values[l.Reason] == "" {
				values[l.Reason] = describeSetting(l.Reason, valuesAt(all, strings.Split(strings.ReplaceAll(l.Reason, "[]", ""), ".")))
			}
			l.Reason = values[l.Reason]
		}
	}
}

// uniqueSuffix matches the suffix that distinguishes the names of rows generated from the same source line.
var uniqueSuffix = lazyregexp.New(`_?\d*( \(.*\))?$`)

// describeSetting returns a sentence stating that the key at path has the given values, or keeps its default.
func describeSetting(path string, values []string) string {
	if len(values) == 0 {
		return path + " keeps its default"
	}
	return path + " is set to " + joinTruncated(values, ", ")
}

// joinTruncated joins the first maxListed texts and appends a count of the rest.
func joinTruncated(texts []string, separator string) string {
	if more := len(texts) - maxListed; more > 0 {
		texts = append(texts[:maxListed:maxListed], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(texts, separator)
}

// valuesAt returns the formatted values at a key path. A value from a named row is followed by that name.
func valuesAt(value any, path []string) (values []string) {
	switch v := value.(type) {
	case nil:
		return nil
	case []Mapping:
		for _, row := range v {
			for _, text := range valuesAt(row, path) {
				if name, ok := row.Get("name").(string); ok && len(path) > 0 {
					text += " (" + name + ")"
				}
				values = append(values, text)
			}
		}
		return values
	case Mapping:
		if len(path) > 0 && path[0] != "" {
			return valuesAt(v.Get(path[0]), path[1:])
		}
		if name, ok := v.Get("name").(string); ok {
			return []string{quoteOr(formatFlow(withoutSecrets(v)), fmt.Sprintf("the entry %q", name))}
		}
		value = withoutSecrets(v)
	}
	return []string{quoteOr(formatFlow(value), "the converted value")}
}

// withoutSecrets returns a copy of row with its credentials masked.
func withoutSecrets(row Mapping) Mapping {
	display := slices.Clone(row)
	for i, k := range display {
		if inner, ok := k.Value.(Mapping); ok {
			display[i].Value = withoutSecrets(inner)
		} else if rows, ok := k.Value.([]Mapping); ok {
			masked := make([]Mapping, len(rows))
			for j := range rows {
				masked[j] = withoutSecrets(rows[j])
			}
			display[i].Value = masked
		} else if k.Name == "password" || k.Name == "dsn" || (k.Name == "user" && row.Get("password") != nil) {
			display[i].Value = maskedValue
		}
	}
	return display
}

// actionDescriptions maps each key of a rule, router, listener or transport to a description, in which %s is the value.
var actionDescriptions = map[string]string{
	"verdict": "applies the action returned by %s", "delay": "delays the reply by %s",
	"headers_add": "adds %s", "headers_remove": "removes %s", "set": "sets %s",
	"hosts": "sends mail to %s", "accept": "delivers through the transport %s", "redirect": "redirects the recipient using %s", "copy": "sends a copy to %s",
	"address": "listens on %s", "logins": "authenticates users with %s", "tls": "has TLS mode %s", "transport": "uses the transport %s",
	"smtp": "delivers by SMTP with %s", "lmtp": "delivers by LMTP with %s", "pipe": "runs %s",
	"maildir": "delivers to a Maildir with %s", "mbox": "delivers to an mbox file with %s",
}

// describeRows returns one sentence per row that states what the row does and under which condition.
func describeRows(kind string, rows []Mapping) string {
	if len(rows) == 0 {
		return "it applies to no mail, so no " + kind + " was generated"
	}
	var sentences []string
	for _, row := range rows {
		var effects []string
		for _, k := range withoutSecrets(row) {
			switch {
			case k.Name == "do":
				effects = append(effects, strings.TrimSuffix(fmt.Sprintf("%ss (%v)", k.Value, row.Get("reply")), " (<nil>)"))
			case k.Name == "mx":
				effects = append(effects, "sends mail to the MX hosts of the recipient's domain")
			case k.Name == "dry_run":
				effects = append(effects, "as a dry run (logged only)")
			case actionDescriptions[k.Name] != "":
				effects = append(effects,
					strings.TrimSuffix(fmt.Sprintf(actionDescriptions[k.Name], quoteOr(formatFlow(k.Value), "its "+k.Name+" setting")), " with {}"))
			}
		}
		sentence := fmt.Sprintf("the %s %q %s", kind, row.Get("name"), strings.Join(effects, ", "))
		if cond, ok := row.Get("if").(string); ok {
			sentence += " if " + quoteOr(cond, "its condition holds")
		}
		sentences = append(sentences, sentence)
	}
	return joinTruncated(sentences, "; ")
}
