package exim

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"quorumta/migrate"
)

// listConditions maps the conditions that search a list to the list type and the policy variable to search
// for.
var listConditions = map[string]struct {
	of       listType
	variable string
}{
	"hosts": {hostList, "client.ip"}, "domains": {domainList, "rcpt.domain"}, "local_parts": {localPartListType, "rcpt.local"},
	"sender_domains": {domainList, "sender.domain"}, "senders": {addressList, "sender.address"}, "recipients": {addressList, "rcpt.address"},
}

// convertCondition converts one ACL condition. It returns an empty expression if the condition is implemented
// by other means.
func (b *stepBuilder) convertCondition(o configOption) (migrate.Expression, error) {
	s := b.scope()
	if subject, ok := listConditions[o.Name]; ok {
		t, err := parseExpansion(o.Value)
		if err != nil {
			return migrate.Expression{}, err
		}
		return s.matchList(subject.of, migrate.Member(subject.variable), t)
	}
	switch o.Name {
	case "condition":
		return b.convertGenericCondition(o, s)
	case "authenticated":
		if o.Value != "*" && slices.ContainsFunc(b.file.Drivers["authenticators"], func(d driverConfig) bool {
			_, client := findOption(d.Options, "client_send")
			return !client && !slices.Contains(splitList(o.Value, ':'), d.Name)
		}) {
			return migrate.Expression{}, errors.New("the condition cannot be converted because it tests for a specific authenticator")
		}
		return migrate.Relation(migrate.Member("client.login"), "!=", migrate.Text("")), nil
	case "encrypted":
		if o.Value != "*" {
			return migrate.Expression{}, errors.New("quorumta's policy rules cannot match a specific TLS cipher")
		}
		return migrate.Member("client.tls"), nil
	case "verify":
		return b.convertVerify(o)
	case "dnslists":
		return b.convertDNSLists(o)
	case "spf":
		var results []migrate.Expression
		for _, result := range splitList(strings.NewReplacer("err_temp", "temperror", "err_perm", "permerror").Replace(o.Value), ':') {
			if strings.ContainsAny(result, "!$") {
				return migrate.Expression{}, errors.New("an SPF result list with negations or variables cannot be converted")
			}
			results = append(results, migrate.Text(result))
		}
		return migrate.Relation(migrate.Member("spf.result"), "in", migrate.List(results...)), nil
	case "malware":
		return b.malwareCondition()
	case "spam":
		return b.spamCondition(o.Value)
	case "ratelimit":
		return b.convertRateLimit(o)
	case "acl":
		return b.convertNestedACL(o)
	}
	return migrate.Expression{}, fmt.Errorf("the condition %s cannot be converted", o.Name)
}

// convertGenericCondition converts "condition = text". A denial of users who do not own the sender address
// becomes logins[].senders instead, which checks both the envelope sender and the From header.
func (b *stepBuilder) convertGenericCondition(o configOption, s scope) (migrate.Expression, error) {
	t, err := parseExpansion(o.Value)
	if err != nil {
		return migrate.Expression{}, err
	}
	if t.CanFail() { // Exim then ignores the condition
		return migrate.Expression{}, errors.New("the condition cannot be converted because it uses a forced expansion failure (fail)")
	}
	e, err := s.compileBool(t)
	if err != nil || b.Verb != "deny" || !o.Not || len(b.result.Logins) == 0 {
		return e, err
	}
	// Recognize a test that the login is in a comma-separated list that is looked up by the sender or From address.
	table, _, isList := strings.Cut(e.Text, `.split(",").exists(x, x.trim()`)
	if !isList || !strings.HasPrefix(table, "lookups.") ||
		(!strings.HasSuffix(e.Text, "== client.login.lowerAscii())") && !strings.HasSuffix(e.Text, "== client.login)")) {
		return e, nil
	}
	for _, role := range []string{"sender", "from"} {
		if strings.Contains(table, role+".address") {
			b.senders = migrate.Member(strings.NewReplacer(role+".address", "address.address", role+".domain",
				"address.domain", role+".local", "address.local").Replace(table))
			b.handledElsewhere = true
			for i := range b.result.Logins {
				b.result.Logins[i] = withoutKey(b.result.Logins[i], "senders").With("senders", b.senders.Text)
			}
			b.report(o, migrate.Converted, "converted to logins[].senders, which applies to the envelope sender and the From header")
			return migrate.Expression{}, nil
		}
	}
	return e, nil
}

// withoutKey returns a copy of r that lacks the named key.
func withoutKey(r migrate.Mapping, name string) migrate.Mapping {
	var rest migrate.Mapping
	for _, k := range r {
		if k.Name != name {
			rest = append(rest, k)
		}
	}
	return rest
}

// convertVerify converts the verify condition, which checks an address or the client. It returns an empty expression
// if it uses the routers' rejection of the recipient instead of a condition.
func (b *stepBuilder) convertVerify(o configOption) (migrate.Expression, error) {
	if e, err := b.scope().compileString(o.Value); err == nil {
		if text, isConstant := e.Constant(); isConstant {
			o.Value = text
		}
	}
	kind, options, _ := strings.Cut(o.Value, "/")
	callout := strings.Contains(options, "callout")
	b.skipOnError = b.skipOnError || (callout && strings.Contains(options, "defer_ok") && b.Verb != "accept")
	if strings.Contains(options, "success_on_redirect") || strings.Contains(options, "use_sender") ||
		strings.Contains(options, "random") || strings.Contains(options, "postmaster") {
		b.addCaveat(migrate.Stricter, "the options of the verification are not converted")
	}
	kind = strings.TrimSpace(kind)
	switch kind {
	case "recipient":
		if callout {
			return migrate.Member("rcpt.verified"), nil
		}
		switch {
		case o.Not && b.step.Action == "reject" && b.Verb != "require": // use the routers' rejection as the verdict
			b.usesRouterVerdict = true
		case !o.Not && (b.Verb == "require" || b.beforeEndpass != nil) && len(b.failures) == 0:
			cond := b.cond
			if b.beforeEndpass != nil {
				cond = *b.beforeEndpass
			}
			b.extra = append(b.extra, migrate.Step{Name: fmt.Sprintf("recipient %d", o.Number), If: cond, Verdict: migrate.Member("rcpt.refusal")})
		default:
			return migrate.Member("rcpt.known"), nil
		}
		return migrate.Expression{}, nil
	case "sender":
		if len(b.file.Rows["rewrite"]) > 0 {
			b.addCaveat(migrate.Stricter, "the sender is verified after the rewrite rules for recipients, whereas Exim applies those for senders")
		}
		if callout {
			return migrate.Member("sender.verified"), nil
		}
		return migrate.Member("sender.known"), nil
	case "header_syntax":
		return migrate.Member("message.valid_addresses"), nil
	case "certificate":
		return migrate.Relation(migrate.Member("client.certificate"), "!=", migrate.Text("")), nil
	case "reverse_host_lookup":
		return migrate.Relation(migrate.Member("client.name"), "!=", migrate.Text("")), nil
	case "helo":
		b.addCaveat(migrate.Stricter, "the HELO name must equal the client's verified name; Exim also accepts its IP address, or any name that resolves to it")
		return migrate.Relation(migrate.Member("client.helo"), "==", migrate.Member("client.name")), nil
	}
	return migrate.Expression{}, fmt.Errorf("verify = %s cannot be converted", o.Value)
}

// convertDNSLists converts the dnslists condition, which looks up the client or a given key in DNS lists.
func (b *stepBuilder) convertDNSLists(o configOption) (migrate.Expression, error) {
	condition := migrate.Never()
	if strings.Contains(o.Value, "+defer_unknown") || strings.Contains(o.Value, "+include_unknown") {
		b.addCaveat(migrate.MorePermissive, "a DNS list that does not respond is treated as listing nobody")
	}
	for _, member := range splitList(o.Value, ':') {
		// An entry has the form zone[=reply,reply][/key].
		zone, key, hasKey := strings.Cut(member, "/")
		if strings.HasPrefix(zone, "+") { // an option for how to treat failed lookups
			continue
		}
		zone, replies, hasReplies := strings.Cut(zone, "=")
		if strings.ContainsAny(zone, "&!,$< ") || strings.HasPrefix(key, "<") || strings.HasPrefix(replies, "=") {
			return condition, fmt.Errorf("this form of DNS list entry cannot be converted (%s)", member)
		}
		subject := migrate.Member("client.ip")
		if hasKey {
			var err error
			subject, err = b.scope().compileString(key)
			if err != nil {
				return subject, err
			}
		}
		for reply := range strings.SplitSeq(replies, ",") {
			list := zone
			if hasReplies {
				list += "=" + strings.TrimSpace(reply)
			}
			condition = migrate.Or(condition, migrate.Relation(migrate.Function("dnsbl", migrate.Text(list), subject), "!=", migrate.Text("")))
		}
	}
	return condition, nil
}

// convertRateLimit converts the ratelimit condition to an entry in rates, and returns an empty expression.
func (b *stepBuilder) convertRateLimit(o configOption) (migrate.Expression, error) {
	// The value has the form limit / period / options / key.
	parts := strings.Split(o.Value, "/")
	if len(parts) < 2 || o.Not || len(b.failures) > 0 || (b.Verb != "deny" && b.Verb != "drop" && b.Verb != "defer") {
		return migrate.Expression{}, fmt.Errorf("ratelimit = %s cannot be converted", o.Value)
	}
	unit := "messages"
	keyExpr := migrate.Member("string(client.ip)")
	for _, part := range parts[2:] {
		part = strings.TrimSpace(part)
		switch part {
		case "strict", "leaky", "per_mail", "readonly", "noupdate": // these do not affect the converted rate limit
		case "per_rcpt":
			unit = "recipients"
		case "per_conn":
			unit = "connections"
		default:
			var err error
			if strings.HasPrefix(part, "per_") {
				return keyExpr, fmt.Errorf("the ratelimit option %s cannot be converted", part)
			}
			keyExpr, err = b.scope().compileString(part)
			if err != nil {
				return keyExpr, err
			}
		}
	}
	row := migrate.Mapping{}.With("name", fmt.Sprintf("rate_%d", o.Number)).WithSource(migrate.ReportEntry{File: o.File, Line: o.Number, Option: o.Text}).
		WithCondition(migrate.And(b.reachable, b.cond)).
		With("per", keyExpr.Text).
		With(unit, strings.TrimSpace(parts[0])+"/"+strings.TrimSpace(parts[1]))
	if b.step.Action == "reject" {
		row = row.With("do", "reject")
	}
	for _, m := range b.Options {
		if m.Name != "message" {
			continue
		}
		messageScope := b.scope()
		messageScope.names = map[string]migrate.Expression{"sender_rate": migrate.Member("rates." + row.Get("name").(string) + ".used")}
		if e, err := messageScope.compileString(m.Value); err == nil {
			row = row.With("reply", replyTemplate(b.step.Action, e))
		}
	}
	b.result.Rates = append(b.result.Rates, row)
	b.handledElsewhere = true
	b.report(o, migrate.Converted, "rates")
	return migrate.Expression{}, nil
}

// maxDepth limits the nesting of ACLs, as in Exim, and of named host lists.
const maxDepth = 20

// convertNestedACL returns a condition that the ACL named by o accepts.
func (b *stepBuilder) convertNestedACL(o configOption) (migrate.Expression, error) {
	name, _, _ := strings.Cut(o.Value, " ")
	a := b.findACL(name)
	if a == nil || b.depth > maxDepth {
		return migrate.Expression{}, fmt.Errorf("the ACL %s does not exist or is recursive", name)
	}
	b.depth++
	defer func() { b.depth-- }()
	// An ACL ends with an implicit deny, and earlier statements take precedence, so the condition is built from the end.
	condition := migrate.Never()
	for _, v := range slices.Backward(a.Statements) {
		s := &stepBuilder{conversion: b.conversion, aclStatement: v, stage: b.stage, cond: migrate.Always(), reachable: migrate.Always()}
		for _, option := range s.Options {
			if modifier, _ := s.applyModifier(option); modifier {
				if changesMail(option) && (option.Name != "message" || s.Verb == "warn") {
					s.report(option, migrate.Changed, "modifiers in a nested ACL are not converted")
				} else if !strings.HasPrefix(option.Name, "log") {
					s.report(option, migrate.Omitted, "modifiers in a nested ACL are not converted")
				}
				continue
			}
			e, err := s.convertCondition(option)
			if err == nil && e.Text == "" {
				err = fmt.Errorf("the condition %s is supported only in a top-level ACL", option.Name)
			}
			if err != nil {
				return condition, fmt.Errorf("the nested ACL %s cannot be converted: %w", name, err)
			}
			s.addCondition(option, e)
			s.reportConverted(option, "policy."+b.stage)
		}
		if s.beforeEndpass != nil || s.Verb == "defer" || s.Verb == "discard" || len(s.extra) > 0 || s.usesRouterVerdict {
			return condition, fmt.Errorf("the nested ACL %s cannot be converted, because it does more than accept or deny", name)
		}
		b.reportConverted(configOption{configLine: s.configLine}, "inlined in the rule that calls the ACL "+name)
		switch s.Verb {
		case "accept":
			condition = migrate.Or(s.cond, condition)
		case "deny", "drop":
			condition = migrate.And(migrate.Not(s.cond), condition)
		case "require":
			condition = migrate.And(s.cond, condition)
		}
	}
	return condition, nil
}
