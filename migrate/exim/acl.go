package exim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// aclStages lists the options that name ACLs, in evaluation order, with the policy stage that each converts to.
var aclStages = []struct{ option, rules string }{
	{"acl_smtp_connect", "connect"}, {"acl_smtp_helo", "rcpt"}, {"acl_smtp_mail", "rcpt"}, {"acl_smtp_rcpt", "rcpt"},
	{"acl_smtp_predata", "content"}, {"acl_smtp_mime", "content"}, {"acl_smtp_data", "content"},
}

// convertACLs converts the ACLs of the SMTP dialogue to policy rules.
func (c *conversion) convertACLs() {
	if o, _ := findOption(c.file.Main, "acl_smtp_data_prdr"); acceptsUnchanged(c.findACL(o.Value)) {
		c.reportConverted(o, migrate.NotNeededPrefix+"this ACL accepts all mail")
	}
	for _, stage := range aclStages {
		o, ok := findOption(c.file.Main, stage.option)
		if !ok {
			continue
		}
		if stage.option == "acl_smtp_mime" {
			c.convertMIMEACL(o)
			continue
		}
		a := c.findACL(o.Value)
		if actionByVerb[o.Value] != "" { // a bare verb instead of an ACL name
			a = &aclConfig{Name: o.Value, Statements: []aclStatement{{Verb: o.Value, configLine: o.configLine}}}
		}
		if a == nil {
			if stage.option == "acl_smtp_rcpt" {
				c.report(o, migrate.Stricter, "the value is not the name of an ACL in this file; all recipients are rejected until you write rules in policy.rcpt")
				c.result.Rcpt = append(c.result.Rcpt, migrate.Mapping{}.With("name", "nobody").With("do", "reject"))
			} else {
				c.report(o, migrate.MorePermissive, "the value is not the name of an ACL in this file"+migrate.OmittedAndAcceptedSuffix)
			}
			continue
		}
		c.reportConverted(o, "the statements of this ACL are converted to rules in policy."+stage.rules)
		last := stage.option == "acl_smtp_rcpt"
		steps := c.convertStatements(a, stage.rules)
		if !last {
			steps = append(steps, migrate.Step{Name: a.Name + " rest", Action: "reject", Reply: "550 5.7.1 Access denied"})
		}
		if stage.rules == "rcpt" {
			steps = migrate.AdmitApplications(steps)
		}
		rows := migrate.StepsToRules(steps, migrate.Always(), last)
		switch stage.rules {
		case "connect":
			c.result.Connect = append(c.result.Connect, withUniqueNames(c.result.Connect, rows)...)
		case "rcpt":
			c.result.Rcpt = append(c.result.Rcpt, withUniqueNames(c.result.Rcpt, rows)...)
		default:
			c.result.Content = append(c.result.Content, withUniqueNames(c.result.Content, rows)...)
		}
	}
}

// acceptsUnchanged reports whether an ACL exists and does nothing but set variables, log and accept.
func acceptsUnchanged(a *aclConfig) bool {
	if a == nil {
		return false
	}
	for _, s := range a.Statements {
		if s.Verb != "warn" {
			return s.Verb == "accept" && len(s.Options) == 0
		}
		if slices.ContainsFunc(s.Options, func(o configOption) bool { return changesMail(o) && !strings.HasPrefix(o.Name, "set ") }) {
			return false
		}
	}
	return false
}

// convertMIMEACL converts acl_smtp_mime to a content rule. Of a MIME part, only the file name and content type
// can be tested.
func (c *conversion) convertMIMEACL(o configOption) {
	c.knownVars["mime_filename"] = migrate.Member("p.name")
	c.knownVars["mime_content_type"] = migrate.Member("p.type")
	defer clear(c.knownVars)
	passes, err := (&stepBuilder{conversion: c, stage: "content"}).convertNestedACL(o)
	if err != nil {
		c.report(o, migrate.MorePermissive, err.Error()+migrate.OmittedAndAcceptedSuffix)
		return
	}
	c.reportConverted(o, "policy.content")
	// Files inside an archive have no content type, and Exim does not see them.
	if refused := migrate.And(migrate.Relation(migrate.Member("p.type"), "!=", migrate.Text("")), migrate.Not(passes)); !refused.IsNever() {
		row := migrate.Mapping{}.With("name", o.Value).WithSource(migrate.ReportEntry{File: o.File, Line: o.Number, Option: o.Text})
		row = row.WithCondition(migrate.Member("parts").Call("exists", migrate.Member("p"), refused))
		c.result.Content = append(c.result.Content, row.With("do", "reject").With("reply", "550 5.7.1 The message contains a prohibited MIME part"))
	}
}

// withUniqueNames renames rows in place so that their names differ from each other and from those in before,
// and returns them.
func withUniqueNames(before, rows []migrate.Mapping) []migrate.Mapping {
	names := migrate.NameAllocator{}
	for _, row := range before {
		names[row[0].Value.(string)] = 1
	}
	for _, row := range rows {
		row[0].Value = names.Reserve(row[0].Value.(string))
	}
	return rows
}

// findACL returns the ACL with the given name, or nil.
func (c *conversion) findACL(name string) *aclConfig {
	for i := range c.file.ACLs {
		if c.file.ACLs[i].Name == name {
			return &c.file.ACLs[i]
		}
	}
	return nil
}

// actionByVerb maps ACL verbs to rule actions.
var actionByVerb = map[string]string{"accept": "accept", "deny": "reject", "drop": "reject", "defer": "defer", "discard": "discard", "require": "reject"}

// convertStatements converts the statements of an ACL to steps.
func (c *conversion) convertStatements(a *aclConfig, stage string) []migrate.Step {
	var steps []migrate.Step
	undecided := migrate.Always() // true for mail that no earlier statement has decided
	defer clear(c.knownVars)
	for _, s := range a.Statements {
		b := &stepBuilder{conversion: c, aclStatement: s, stage: stage, cond: migrate.Always(), reachable: undecided}
		b.step = migrate.Step{Name: fmt.Sprintf("%s %d", s.Verb, s.Number), Action: actionByVerb[s.Verb]}
		// Convert ratelimit last, because it counts only mail that meets all other conditions.
		isRate := func(o configOption) bool { return o.Name == "ratelimit" }
		rates := slices.DeleteFunc(slices.Clone(s.Options), func(o configOption) bool { return !isRate(o) })
		for _, o := range append(slices.DeleteFunc(slices.Clone(s.Options), isRate), rates...) {
			if err := b.addOption(o); err != nil {
				b.failures = append(b.failures, conversionFailure{o, err})
				c.caveats = nil
			}
		}
		statementSteps := b.finish()
		for i := range statementSteps {
			statementSteps[i].Source = migrate.ReportEntry{File: s.File, Line: s.Number, Option: s.Text}
		}
		steps = append(steps, statementSteps...)
		for _, step := range statementSteps {
			// Mail that matches a step with a fixed, final action reaches no later statement.
			if step.Action != "" && step.Verdict.Text == "" && !step.Continues {
				undecided = migrate.And(undecided, migrate.Not(step.If))
			}
		}
	}
	return steps
}

// stepBuilder converts one ACL statement to steps.
type stepBuilder struct {
	*conversion
	aclStatement
	stage string
	step  migrate.Step
	// cond combines the conditions converted so far. reachable is true for mail that reaches the statement.
	cond, reachable migrate.Expression
	// beforeEndpass combines the conditions that precede endpass, and is nil if there is no endpass.
	beforeEndpass *migrate.Expression
	// failures lists the conditions that cannot be converted.
	failures []conversionFailure
	// handledElsewhere is set if the statement became a rate limit or a logins setting, and needs no rule.
	handledElsewhere bool
	// usesRouterVerdict is set if the routers' rejection of the recipient determines the result.
	usesRouterVerdict bool
	// skipOnError is set if the statement is ignored when a callout fails temporarily.
	skipOnError bool
	extra       []migrate.Step
}

// conversionFailure is a condition that cannot be converted, with the reason.
type conversionFailure struct {
	option configOption
	err    error
}

// harmlessConditions lists substrings that identify checks for malformed or unwanted mail, as opposed to access control.
// If such a check cannot be converted, it is omitted instead of deferring mail.
var harmlessConditions = []string{"header_names_ascii", "not_blind", "spam", "malware", "mime_"}

// scope returns the default scope for expansions in the statement.
func (b *stepBuilder) scope() scope { return scope{conversion: b.conversion} }

// addCondition adds e to the statement's conditions, negated if option o is.
func (b *stepBuilder) addCondition(o configOption, e migrate.Expression) {
	if o.Not {
		e = migrate.Not(e)
	}
	b.cond = migrate.And(b.cond, e)
}

// changesMail reports whether o is a modifier with which a warn statement can affect a message.
func changesMail(o configOption) bool {
	return slices.Contains([]string{"add_header", "remove_header", "message", "control", "queue"}, o.Name) || strings.HasPrefix(o.Name, "set ")
}

// reportUnconvertible reports a condition that cannot be converted. Dropping only that condition would make an
// accept too permissive and a denial too strict, so an accept is omitted and a denial normally becomes a
// deferral. It returns true if a denial is to be omitted instead.
func (b *stepBuilder) reportUnconvertible(o configOption, reason error) (omitted bool) {
	outcome := migrate.Stricter
	text := reason.Error()
	switch {
	case b.Verb == "accept" || b.Verb == "discard":
		text += "; the statement is omitted, so later rules decide on the mail that it matched"
	case b.Verb == "warn":
		outcome = migrate.Omitted
		text = text + "; the statement is omitted"
		if slices.ContainsFunc(b.Options, changesMail) {
			outcome = migrate.Changed
		}
	case b.OmitUnsupported || b.stage == "content" ||
		slices.ContainsFunc(harmlessConditions, func(word string) bool { return strings.Contains(o.Name+" "+o.Value, word) }):
		outcome = migrate.MorePermissive
		omitted = true
		text += migrate.OmittedAndAcceptedSuffix
	default:
		b.reportEntry(o, migrate.ReportEntry{
			Outcome: outcome, Reason: text + migrate.DeferredSuffix + " until you replace or remove the placeholder rule", PlaceholderCause: text,
		})
		return false
	}
	b.report(o, outcome, text)
	return omitted
}

// finish returns the steps for the statement, after all its options have been added. It also reports the statement
// and any conditions that cannot be converted. Unless the statement is omitted because of them, they turn it into a
// placeholder step.
func (b *stepBuilder) finish() []migrate.Step {
	defer b.reportConverted(configOption{configLine: b.configLine}, "policy."+b.stage) // unless the line is already in the report
	if b.handledElsewhere {
		return b.extra
	}
	if len(b.failures) > 0 && b.cond.IsNever() && b.Verb != "require" { // the statement never matches
		for _, failure := range b.failures {
			b.reportConverted(failure.option, migrate.NotNeededPrefix+"the statement never matches")
		}
		return b.extra
	}
	if len(b.failures) > 0 {
		omit := b.Verb == "accept" || b.Verb == "discard" || b.Verb == "warn"
		for _, failure := range b.failures {
			omit = b.reportUnconvertible(failure.option, failure.err) || omit
		}
		if omit {
			return b.extra
		}
		cond := b.cond
		if b.Verb == "require" {
			cond = migrate.Always()
		}
		return append(b.extra, migrate.PlaceholderStep(b.step.Name, cond))
	}
	if b.usesRouterVerdict {
		return append(b.extra, migrate.Step{Name: b.step.Name, If: b.cond, Verdict: migrate.Member("rcpt.refusal")})
	}
	if b.Verb == "warn" && len(b.step.Effects) == 0 {
		return b.extra
	}
	if b.skipOnError || (b.Verb == "warn" && !b.cond.IsAlways()) {
		b.step.Effects = b.step.Effects.With("on_error", "skip")
	}
	if b.Verb == "require" {
		// "require" rejects the mail that fails its conditions.
		b.cond = migrate.Not(b.cond)
	}
	if b.beforeEndpass != nil { // a condition that fails after endpass rejects the mail
		negated := b.step
		negated.Action = "reject"
		negated.If = migrate.And(*b.beforeEndpass, migrate.Not(b.cond))
		negated.Name = negated.Name + " else"
		negated.Effects = nil
		b.extra = append(b.extra, negated)
		b.step.If = *b.beforeEndpass
		b.step.Reply = ""
		return append(b.extra, b.step)
	}
	b.step.If = b.cond
	if b.Verb == "accept" {
		b.step.Reply = ""
	}
	return append(b.extra, b.step)
}

// addOption converts one condition or modifier of the statement.
func (b *stepBuilder) addOption(o configOption) error {
	if name, ok := strings.CutPrefix(o.Name, "set "); ok {
		return b.setVariable(name, o)
	}
	if modifier, err := b.applyModifier(o); modifier {
		if err == nil {
			b.reportConverted(o, "policy."+b.stage)
		}
		return err
	}
	e, err := b.convertCondition(o)
	if err != nil {
		return err
	}
	if b.cond.IsNever() { // Exim never gets to this condition
		b.caveats = nil
	}
	if e.Text != "" {
		b.addCondition(o, e)
	}
	b.reportConverted(o, "policy."+b.stage)
	return nil
}

// setVariable converts "set acl_m_name = text" to a step that applies to mail that meets the preceding
// conditions. If there are none, and the verb is not warn, the value is also inlined where the ACL uses the
// variable.
func (b *stepBuilder) setVariable(name string, o configOption) error {
	e, err := b.scope().compileString(o.Value)
	if err == nil && len(b.failures) > 0 {
		err = b.failures[0].err
	}
	delete(b.knownVars, name)
	if err != nil {
		b.failedVars[name] = err
		b.report(o, migrate.Omitted, err.Error()+"; the variable is not set")
		return nil
	}
	if b.cond.IsAlways() {
		delete(b.failedVars, name)
		if b.Verb != "warn" {
			b.knownVars[name] = e
		}
	}
	b.reportConverted(o, "converted to a rule that sets vars."+varName(name))
	effects := migrate.Mapping{}.With("set", migrate.Mapping{{Name: varName(name), Value: e.Template()}})
	if b.Verb == "warn" && !b.cond.IsAlways() {
		effects = effects.With("on_error", "skip")
	}
	b.extra = append(b.extra, migrate.Step{Name: fmt.Sprintf("set %d", o.Number), If: b.cond, Effects: effects})
	return nil
}

var (
	// startsWithCode matches a message that starts with a reply code.
	startsWithCode = lazyregexp.New(`^[45]\d\d[ -]`)
	// branchWithCode matches a conditional expression in which a branch starts with a reply code.
	branchWithCode = lazyregexp.New(`[:?] "[45]\d\d `)
)

// applyModifier converts o if it is an ACL modifier, and reports whether it was one.
func (b *stepBuilder) applyModifier(o configOption) (bool, error) {
	if o.Name == "message" && b.Verb == "warn" { // the obsolete way to add a header
		o.Name = "add_header"
	}
	switch o.Name {
	case "message":
		e, err := b.scope().compileString(o.Value)
		if err != nil {
			b.report(o, migrate.Partial, err.Error()+"; the default reply text is used")
			return true, nil
		}
		if branchWithCode.MatchString(e.Text) && b.step.Action != "accept" { // the reply code is known only at run time
			b.step.Verdict = e
			b.step.Action = ""
			break
		}
		b.step.Reply = replyTemplate(b.step.Action, e)
	case "endpass":
		before := b.cond
		b.beforeEndpass = &before
		b.cond = migrate.Always()
	case "delay":
		b.setDelay(o)
	case "add_header":
		for field := range strings.SplitSeq(strings.ReplaceAll(headerPosition.ReplaceAllString(o.Value, ""), `\n`, "\n"), "\n") {
			if e, err := b.scope().compileString(strings.TrimSpace(field)); err != nil {
				b.report(o, migrate.Changed, err.Error()+"; the header is not added")
			} else if fieldName.MatchString(e.Template()) {
				b.appendEffect("headers_add", e.Text)
				name, _, _ := strings.Cut(e.Template(), ":")
				b.addedHeaders = append(b.addedHeaders, name)
			} else if e.Template() != "" {
				b.report(o, migrate.Changed, "a line that does not start with a header name is not added")
			}
		}
	case "remove_header":
		if strings.ContainsAny(o.Value, "$^") {
			b.report(o, migrate.Changed, "only constant header names are converted; the headers are not removed")
			break
		}
		b.appendEffect("headers_remove", splitList(o.Value, ':')...)
	case "control":
		b.applyControl(o)
	case "log_message", "logwrite", "log_reject_target":
		b.reportConverted(o, migrate.NotNeededPrefix+"the log and the message history record the name of the rule instead")
	case "queue":
		b.report(o, migrate.Rerouted, unknownEffect)
	case "continue", "udpsend":
		b.report(o, migrate.Omitted, "this modifier is not converted")
	default:
		return false, nil
	}
	return true, nil
}

var (
	// headerPosition matches the position prefix of add_header, such as :at_start:.
	headerPosition = lazyregexp.New(`^:\w+:\s*`)
	// fieldName matches the start of a header field: a name and a colon, or a template expression.
	fieldName = lazyregexp.New(`^([!-9;-~]+:|\$\{)`)
)

// appendEffect appends texts to a list-valued key of the rule, such as headers_add.
func (b *stepBuilder) appendEffect(key string, texts ...string) {
	before, _ := b.step.Effects.Get(key).([]string)
	b.step.Effects = withoutKey(b.step.Effects, key).With(key, append(before, texts...))
}

// setDelay converts the delay modifier, limiting it to one minute.
func (b *stepBuilder) setDelay(o configOption) {
	d, err := time.ParseDuration(o.Value)
	if err != nil {
		b.report(o, migrate.Omitted, "the delay is not a constant duration, so the reply is not delayed")
		return
	}
	if d > time.Minute {
		o.Value = "1m"
		b.report(o, migrate.Partial, "the delay is reduced to the maximum of one minute")
	}
	b.step.Effects = withoutKey(b.step.Effects, "delay").With("delay", o.Value)
}

// replyTemplate converts an ACL message to an SMTP reply template. It adds the default code for the action do,
// unless the message is empty or starts with a literal code.
func replyTemplate(action string, e migrate.Expression) string {
	text := e.Template()
	if text == "" || startsWithCode.MatchString(text) {
		return text
	}
	if action == "defer" {
		return "451 4.7.1 " + text
	}
	return "550 5.7.1 " + text
}
