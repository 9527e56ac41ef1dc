package postfix

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// maxTableNesting limits how deeply table results can name classes that use tables, which may form a cycle.
const maxTableNesting = 6

// convertAccessCheck converts check_policy_service or a check_*_access restriction. word is the restriction, argument
// is its service or table, and depth counts the enclosing tables and restriction classes.
func (c *conversion) convertAccessCheck(p *parameters, word, argument string, depth int) ([]migrate.Step, error) {
	if word == "check_policy_service" && len(splitList(argument)) > 0 {
		address := splitList(argument)[0]
		if len(splitList(argument)) > 1 {
			c.result.AddEntry(migrate.ReportEntry{
				File: c.Main, Option: word + " { " + argument + " }",
				Outcome: migrate.Stricter, Reason: "the options are not converted; mail is deferred if the service fails, unless you set on_error in the rule",
			})
		}
		address = strings.TrimPrefix(address, "inet:")
		if path, ok := strings.CutPrefix(address, "unix:"); ok {
			address = resolvePath(p.value("queue_directory"), path)
			for _, s := range c.services {
				if s.kind == "unix" && "private/"+s.name == path {
					if strings.Contains(strings.Join(s.words, " "), "spf") {
						return c.replaceSPFService(s), nil
					}
					c.result.AddEntry(migrate.ReportEntry{File: s.file, Line: s.line, Option: s.name + " " + s.text, Outcome: migrate.Stricter,
						Reason: "policy.rcpt queries this policy service at " + address +
							", but Postfix is what starts it; run it as a separate service on that socket"})
				}
			}
		}
		return []migrate.Step{
			{Name: "policy service", Verdict: migrate.Function("policy_service", migrate.Text(address)), OKEndsList: true, Effects: notFinal()},
		}, nil
	}
	if depth > maxTableNesting {
		return nil, fmt.Errorf("cannot convert %s: access tables and restriction classes are nested too deeply", argument)
	}
	lookup, err := c.convertTable(argument)
	if err != nil {
		return nil, err
	}
	c.result.ReportGeneral(c.Main, "REJECT and DEFER in access tables",
		"the reply codes are 550 and 451, not 554 and 450; an entry can name a code instead, as in \"554 5.7.1 Access denied\"")
	step := migrate.Step{Name: strings.TrimSuffix(strings.TrimPrefix(word, "check_"), "_access"), OKEndsList: true, Effects: notFinal()}
	switch step.Name {
	case "client":
		step.Verdict = c.clientVerdict(lookup, argument)
	case "helo":
		step.Verdict = lookup(c.accessKey("client.helo"), emptyString())
	case "sasl":
		step.Verdict = lookup(exactKey("client.login"), emptyString())
	case "sender":
		step.Verdict = lookup(c.accessKey("sender"), emptyString())
	case "recipient":
		step.Verdict = lookup(c.accessKey("rcpt"), emptyString())
	default:
		return nil, fmt.Errorf("%s cannot be converted", word)
	}
	return c.expandTableRestrictions(p, step, append(step.Verdict.PossibleLiterals(), c.tableResults(argument)...), depth)
}

// clientVerdict returns the result of the access table t, whose specification is spec, for the client's name or
// else its address. As in Postfix, a client without a name is looked up as "unknown".
func (c *conversion) clientVerdict(t table, spec string) migrate.Expression {
	kind, _, _ := strings.Cut(strings.TrimPrefix(spec, "proxy:"), ":")
	if kind == "cidr" {
		return t(c.accessKey("client.ip"), emptyString())
	}
	name := `(client.name == "" ? "unknown" : client.name)`
	if slices.Contains(indexedTableTypes, kind) && !c.hasKey(spec, "unknown") {
		name = "client.name"
	}
	if !slices.Contains(indexedTableTypes, kind) && drivers[kind] == "" {
		return t(c.accessKey(name), t(c.accessKey("client.ip"), emptyString()))
	}
	combined := c.accessKey(name)
	combined.typedValue = migrate.List(combined.typedValue, migrate.Member("client.ip"))
	return t(combined, emptyString())
}

// replaceSPFService returns a built-in SPF check to replace a policy service such as policyd-spf that Postfix
// spawns.
func (c *conversion) replaceSPFService(s service) []migrate.Step {
	c.result.AddEntry(migrate.ReportEntry{File: s.file, Line: s.line, Option: s.name + " " + s.text, Outcome: migrate.Changed,
		Reason: "replaced by the rule \"SPF\", which rejects mail with an SPF result of fail; the policy service's own settings are not read, and no Received-SPF header is added"})
	remote := migrate.Not(migrate.Member("client.ip").Call("isLoopback"))
	return rejectSteps("SPF", migrate.And(remote, migrate.Relation(migrate.Member("spf.result"), "==", migrate.Text("fail"))),
		"550 5.7.23 SPF does not allow ${client.ip} to send mail for ${sender.domain}")
}

// notFinal returns the setting that leaves acceptance to later rules, so that a verdict such as HOLD does not
// permit relaying.
func notFinal() migrate.Mapping { return migrate.Mapping{{Name: "final", Value: "false"}} }

// convertSenderLoginCheck converts a reject_*sender_login_mismatch restriction, which ties sender addresses to
// the users who own them.
func (c *conversion) convertSenderLoginCheck(p *parameters, word string) ([]migrate.Step, error) {
	t, err := c.convertTables(p.value("smtpd_sender_login_maps"))
	if err != nil {
		return nil, err
	}
	owners := t(c.addressKey("sender"), emptyString())
	login := migrate.Relation(migrate.Member("client.login"), "!=", emptyString())
	owned := isFound(owners)
	owns := migrate.Relation(migrate.Member("client.login"),
		"in", owners.Call("replaceMatches", migrate.Text(`[,\s]+`), migrate.Text(" ")).Call("split", migrate.Text(" ")))
	var cond migrate.Expression
	switch strings.TrimSuffix(strings.TrimPrefix(word, "reject_"), "sender_login_mismatch") {
	case "":
		cond = migrate.Or(login, owned)
	case "authenticated_":
		cond = login
	case "known_":
		cond = owned
	case "unauthenticated_":
		cond = migrate.And(migrate.Not(login), owned)
	default:
		return nil, fmt.Errorf("%s cannot be converted", word)
	}
	c.report(p, "smtpd_sender_login_maps", migrate.Converted, "the rule owner")
	cond = migrate.And(nonEmpty("sender.address"), migrate.And(cond, migrate.Not(owns)))
	return rejectSteps("owner", cond, "553 5.7.1 You are not authorized to send as ${sender}"), nil
}

// expandTableRestrictions returns step followed by steps for the table results in texts that name restrictions or
// classes. Each added step applies only if the table returns that result. It also records whether the table uses
// FILTER or address verification, and reports the actions that behave differently.
func (c *conversion) expandTableRestrictions(p *parameters, step migrate.Step, texts []string, depth int) ([]migrate.Step, error) {
	var addedSteps []migrate.Step
	for _, text := range texts {
		word, _ := splitEntry(text)
		c.usesContentFilter = c.usesContentFilter || strings.EqualFold(word, "FILTER")
		if d, differs := inexactActions[strings.ToUpper(word)]; differs {
			c.result.AddEntry(migrate.ReportEntry{File: c.Main, Option: strings.ToUpper(word) + " in access tables", Outcome: d.outcome, Reason: d.reason})
		}
		c.usesVerification = c.usesVerification || strings.Contains(text, "reject_unverified_")
		if word == "" || isNativeVerdict(text) {
			continue
		}
		cond := migrate.Relation(step.Verdict, "==", migrate.Text(text))
		if _, isConstant := step.Verdict.Constant(); isConstant || len(step.Verdict.PossibleLiterals()) > 0 {
			cond = migrate.EqualFold(step.Verdict, text)
		}
		if cond.IsNever() {
			continue
		}
		restrictions := text
		if numberPattern.MatchString(text) || strings.EqualFold(word, "RELAY") { // both mean OK
			restrictions = "permit"
		}
		for _, s := range c.convertRestrictions(p, "smtpd_recipient_restrictions", restrictions, depth+1) {
			if s.If.Text == "" {
				s.If = migrate.Always()
			}
			s.If = migrate.And(cond, s.If)
			addedSteps = append(addedSteps, s)
		}
		// The added steps handle this result, so the original step must no longer act on it.
		if len(step.Verdict.PossibleLiterals()) > 0 {
			step.Verdict = step.Verdict.Replace(text, "")
			continue
		}
		if step.If.Text == "" {
			step.If = migrate.Always()
		}
		step.If = migrate.And(step.If, migrate.Not(cond))
	}
	return append([]migrate.Step{step}, addedSteps...), nil
}

// isNativeVerdict reports whether a table result can be used as a verdict unchanged: it is an access(5) action
// or a reply code with a text.
func isNativeVerdict(text string) bool {
	first, rest := splitEntry(text)
	return slices.Contains(accessActions, strings.ToUpper(first)) || (replyCode.MatchString(first) && rest != "")
}

// replyCode matches a negative SMTP reply code.
var replyCode = lazyregexp.New(`^[45]\d\d$`)

// accessActions lists the access(5) actions that a verdict supports.
var accessActions = []string{
	"OK", "DUNNO", "REJECT", "DEFER", "DISCARD", "HOLD", "PERMIT", "PREPEND", "REDIRECT", "BCC", "FILTER", "INFO", "WARN", "DEFER_IF_PERMIT", "DEFER_IF_REJECT",
}

// inexactActions says how some of the actions differ from those of Postfix.
var inexactActions = map[string]struct {
	outcome migrate.Outcome
	reason  string
}{
	"REDIRECT":        {migrate.Rerouted, "it replaces only the current recipient, and aliases, BCC copies and content filters still apply"},
	"DEFER_IF_PERMIT": {migrate.Stricter, "an unknown recipient is rejected instead of being deferred"},
}

// hasKey reports whether a file-based table contains the given key.
func (c *conversion) hasKey(spec, name string) bool {
	kind, path, _ := strings.Cut(strings.TrimPrefix(spec, "proxy:"), ":")
	return kind != "cidr" && !strings.HasPrefix(path, "{") && slices.ContainsFunc(c.readTable(c.resolveQueuePath(path)), func(l logicalLine) bool {
		key, _ := splitEntry(l.text)
		return strings.EqualFold(key, name)
	})
}

// tableResults returns the distinct constant results of a file-based table, or nil for any other table.
func (c *sourceReader) tableResults(spec string) []string {
	spec = strings.TrimPrefix(spec, "proxy:")
	kind, path, _ := strings.Cut(spec, ":")
	if strings.HasPrefix(path, "{") || (!slices.Contains(indexedTableTypes, kind) && !slices.Contains([]string{"cidr", "regexp", "pcre"}, kind)) {
		return nil
	}
	var list []string
	seen := map[string]bool{}
	for _, l := range c.readTable(c.resolveQueuePath(strings.TrimSuffix(path, ".db"))) {
		key, text := splitEntry(l.text)
		if key == "if" {
			continue
		}
		if kind == "regexp" || kind == "pcre" {
			if p, ok := splitPattern(l.text); ok {
				text = p.text
			}
		}
		if text != "" && !seen[text] && !groupReference.MatchString(text) {
			list = append(list, text)
			seen[text] = true
		}
	}
	return list
}
