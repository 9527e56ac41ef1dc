package migrate

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var (
	// keyPath matches an explanation that consists only of a key of the generated configuration.
	keyPath = regexp.MustCompile(`^[a-z]+(\[\])?(\.[a-z_0-9]+(\[\])?)*$`)
	// namedRow matches an explanation that only names a rule, router, listener or transport.
	namedRow = regexp.MustCompile(`^the (rule|router|listener|transport) ([\w .-]+)$`)
)

// maxListed limits the rows or values that one report line lists.
const maxListed = 12

// Explain expands each report line that only names a key or row of the generated configuration, so that it
// describes the value or row. Call it after the configuration is complete.
func (r *Result) Explain() {
	all := r.tree()
	rules := map[Line][]Row{} // keyed by source file and line
	for _, row := range slices.Concat(r.Connect, r.Rcpt, r.Content) {
		from, _ := row.Get("").(Line)
		at := Line{File: from.File, Line: from.Line}
		rules[at] = append(rules[at], row)
	}
	named := map[string][]Row{}
	for kind, rows := range map[string][]Row{"rule": r.Rcpt, "router": r.Routers, "listener": r.Listeners, "transport": r.Transports} {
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
		row, own := namedRow.FindStringSubmatch(l.Why), rules[Line{File: l.File, Line: l.Line}]
		section, key, _ := strings.Cut(l.Why, "[].")
		owners := named["the "+strings.TrimSuffix(section, "s")+" "+l.Of]
		switch {
		case l.Fate != Taken:
		case row != nil:
			l.Why = describeRows(row[1], named[l.Why])
		case !keyPath.MatchString(l.Why):
		case strings.HasPrefix(l.Why, "policy.") && len(own) > 0:
			l.Why = describeRows("rule", own)
		case l.Of != "" && len(owners) > 0:
			l.Why = describeSetting(l.Why, valuesAt(owners, strings.Split(key, ".")))
		case l.Of != "" && strings.HasPrefix(l.Why, "policy."):
			l.Why = "converted as part of the preceding " + l.Of + " statement"
		case strings.HasPrefix(l.Why, "policy.") && key == "":
			l.Why = "no separate rule is needed in " + l.Why
		default:
			if values[l.Why] == "" {
				values[l.Why] = describeSetting(l.Why, valuesAt(all, strings.Split(strings.ReplaceAll(l.Why, "[]", ""), ".")))
			}
			l.Why = values[l.Why]
		}
	}
}

// uniqueSuffix matches the suffix that distinguishes the names of rows generated from the same source line.
var uniqueSuffix = regexp.MustCompile(`_?\d*( \(.*\))?$`)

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
	case []Row:
		for _, row := range v {
			for _, text := range valuesAt(row, path) {
				if name, ok := row.Get("name").(string); ok && len(path) > 0 {
					text += " (" + name + ")"
				}
				values = append(values, text)
			}
		}
		return values
	case Row:
		if len(path) > 0 && path[0] != "" {
			return valuesAt(v.Get(path[0]), path[1:])
		}
		value = withoutSecrets(v)
	}
	return []string{formatFlow(value)}
}

// withoutSecrets returns a copy of row with its credentials masked.
func withoutSecrets(row Row) Row {
	shown := slices.Clone(row)
	for i, k := range shown {
		if inner, ok := k.Value.(Row); ok {
			shown[i].Value = withoutSecrets(inner)
		} else if rows, ok := k.Value.([]Row); ok {
			masked := make([]Row, len(rows))
			for j := range rows {
				masked[j] = withoutSecrets(rows[j])
			}
			shown[i].Value = masked
		} else if k.Name == "password" || k.Name == "dsn" || k.Name == "user" && row.Get("password") != nil {
			shown[i].Value = hidden
		}
	}
	return shown
}

// actions maps each key of a rule, router, listener or transport to a description, in which %s is the value.
var actions = map[string]string{
	"verdict": "applies the action returned by %s", "delay": "delays the reply by %s", "headers_add": "adds %s", "headers_remove": "removes %s", "set": "sets %s",
	"hosts": "sends mail to %s", "accept": "delivers through the transport %s", "redirect": "redirects the recipient using %s", "copy": "sends a copy to %s",
	"address": "listens on %s", "logins": "authenticates users with %s", "tls": "has TLS mode %s", "transport": "uses the transport %s",
	"smtp": "delivers by SMTP with %s", "lmtp": "delivers by LMTP with %s", "pipe": "runs %s", "maildir": "delivers to a Maildir with %s", "mbox": "delivers to an mbox file with %s",
}

// describeRows returns one sentence per row that states what the row does and under which condition.
func describeRows(kind string, rows []Row) string {
	if len(rows) == 0 {
		return "it applies to no mail, so no " + kind + " was generated"
	}
	var sentences []string
	for _, row := range rows {
		var does []string
		for _, k := range withoutSecrets(row) {
			switch {
			case k.Name == "do":
				does = append(does, strings.TrimSuffix(fmt.Sprintf("%ss (%v)", k.Value, row.Get("reply")), " (<nil>)"))
			case k.Name == "mx":
				does = append(does, "sends mail to the MX hosts of the recipient's domain")
			case k.Name == "dry_run":
				does = append(does, "as a dry run (logged only)")
			case actions[k.Name] != "":
				does = append(does, strings.TrimSuffix(fmt.Sprintf(actions[k.Name], formatFlow(k.Value)), " with {}"))
			}
		}
		sentence := fmt.Sprintf("the %s %q %s", kind, row.Get("name"), strings.Join(does, ", "))
		if when, ok := row.Get("if").(string); ok {
			sentence += " if " + when
		}
		sentences = append(sentences, sentence)
	}
	return joinTruncated(sentences, "; ")
}
