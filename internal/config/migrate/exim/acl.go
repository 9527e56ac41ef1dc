package exim

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"quorumta/internal/config/migrate"
	"quorumta/internal/config/migrate/exim/expansion"
	"quorumta/internal/config/migrate/exim/settings"
)

// stages are the options that name ACLs, in the order in which they are asked, with the
// rules that they become.
var stages = []struct{ option, rules string }{
	{"acl_smtp_connect", "connect"}, {"acl_smtp_helo", "rcpt"}, {"acl_smtp_mail", "rcpt"}, {"acl_smtp_rcpt", "rcpt"},
	{"acl_smtp_predata", "content"}, {"acl_smtp_mime", "content"}, {"acl_smtp_data", "content"},
}

// acls are the ACLs of a dialogue.
func (c *conversion) acls() {
	for _, stage := range stages {
		o, ok := settings.Get(c.file.Main, stage.option)
		if !ok {
			continue
		}
		if stage.option == "acl_smtp_mime" {
			c.attachments(o)
			continue
		}
		a := c.acl(o.Value)
		if verdicts[o.Value] != "" { // a verb alone
			a = &settings.ACL{Name: o.Value, Statements: []settings.Statement{{Verb: o.Value, Line: o.Line}}}
		}
		if a == nil {
			if stage.option == "acl_smtp_rcpt" {
				c.note(o, migrate.Stricter, "the value is not the name of an ACL in this file; all recipients are rejected until you write rules in policy.rcpt")
				c.result.Rcpt = append(c.result.Rcpt, migrate.Row{}.With("name", "nobody").With("do", "reject"))
			} else {
				c.note(o, migrate.Open, "the value is not the name of an ACL in this file"+migrate.ComesIn)
			}
			continue
		}
		c.took(o, "the statements of this ACL are converted to rules in policy."+stage.rules)
		last := stage.option == "acl_smtp_rcpt"
		steps := c.steps(a, stage.rules)
		if !last {
			steps = append(steps, migrate.Step{Name: a.Name + " rest", Do: "reject", Reply: "550 5.7.1 Access denied"})
		}
		rows := migrate.Rules(steps, migrate.Always(), last)
		switch stage.rules {
		case "connect":
			c.result.Connect = append(c.result.Connect, unique(c.result.Connect, rows)...)
		case "rcpt":
			c.result.Rcpt = append(c.result.Rcpt, unique(c.result.Rcpt, rows)...)
		default:
			c.result.Content = append(c.result.Content, unique(c.result.Content, rows)...)
		}
	}
}

// attachments is the ACL for the parts of a message, as far as it asks for their names and types.
func (c *conversion) attachments(o settings.Option) {
	c.set["mime_filename"], c.set["mime_content_type"] = migrate.Member("p.name"), migrate.Member("p.type")
	defer clear(c.set)
	passes, err := (&building{conversion: c, stage: "content"}).nested(o)
	if err != nil {
		c.note(o, migrate.Open, err.Error()+migrate.ComesIn)
		return
	}
	c.took(o, "policy.content")
	// Files within an archive have no type, and Exim does not see them.
	if refused := migrate.And(migrate.Relation(migrate.Member("p.type"), "!=", migrate.Text("")), migrate.Not(passes)); !refused.IsNever() {
		row := migrate.Row{}.With("name", o.Value).From(migrate.Line{File: o.File, Line: o.No, What: o.Text})
		row = row.Condition(migrate.Member("parts").Call("exists", migrate.Member("p"), refused))
		c.result.Content = append(c.result.Content, row.With("do", "reject").With("reply", "550 5.7.1 The message contains a prohibited MIME part"))
	}
}

// unique gives rules names that those before them do not have.
func unique(before, rows []migrate.Row) []migrate.Row {
	names := migrate.Names{}
	for _, row := range before {
		names[row[0].Value.(string)] = 1
	}
	for _, row := range rows {
		row[0].Value = names.New(row[0].Value.(string))
	}
	return rows
}

func (c *conversion) acl(name string) *settings.ACL {
	for i := range c.file.ACLs {
		if c.file.ACLs[i].Name == name {
			return &c.file.ACLs[i]
		}
	}
	return nil
}

// verdicts are what verbs do where all conditions hold.
var verdicts = map[string]string{"accept": "accept", "deny": "reject", "drop": "reject", "defer": "defer", "discard": "discard", "require": "reject"}

// steps are the statements of an ACL.
func (c *conversion) steps(a *settings.ACL, stage string) []migrate.Step {
	var steps []migrate.Step
	open := migrate.Always() // for what applies before the statement
	defer clear(c.set)
	for _, s := range a.Statements {
		b := &building{conversion: c, Statement: s, stage: stage, when: migrate.Always(), open: open}
		b.step = migrate.Step{Name: fmt.Sprintf("%s %d", s.Verb, s.No), Do: verdicts[s.Verb]}
		// A rate counts the mail for which all other conditions hold.
		isRate := func(o settings.Option) bool { return o.Name == "ratelimit" }
		rates := slices.DeleteFunc(slices.Clone(s.Said), func(o settings.Option) bool { return !isRate(o) })
		for _, o := range append(slices.DeleteFunc(slices.Clone(s.Said), isRate), rates...) {
			if err := b.addOption(o); err != nil {
				b.wrong = append(b.wrong, wrong{o, err})
			}
		}
		more := b.finish()
		for i := range more {
			more[i].From = migrate.Line{File: s.File, Line: s.No, What: s.Text}
		}
		steps = append(steps, more...)
		for _, step := range more {
			if step.Do != "" && step.Verdict.Text == "" && !step.GoesOn {
				open = migrate.And(open, migrate.Not(step.If))
			}
		}
	}
	return steps
}

// building is a statement on its way to a step.
type building struct {
	*conversion
	settings.Statement
	stage string
	step  migrate.Step
	// when are the conditions so far; open is what holds where the statement is asked.
	when, open migrate.Expression
	// before are the conditions in front of endpass.
	before *migrate.Expression
	// wrong are the conditions that cannot be said.
	wrong []wrong
	// quiet is set where something else sees to what the statement says.
	quiet bool
	// refused is set where the routers' refusal decides.
	refused bool
	// skips is set where the statement does not count if a server is away.
	skips bool
	extra []migrate.Step
}

// wrong is a condition, and why it cannot be said.
type wrong struct {
	of  settings.Option
	why error
}

// harmless are parts of conditions, and of what is said of them, that keep strange mail
// out, and nobody who may not send. Without them mail is taken as it is.
var harmless = []string{"header_syntax", "header_names_ascii", "not_blind", "rcpt_count", "spam", "malware", "mime_"}

func (b *building) scope() scope { return scope{conversion: b.conversion} }

// add adds a condition.
func (b *building) add(o settings.Option, e migrate.Expression) {
	if o.Not {
		e = migrate.Not(e)
	}
	b.when = migrate.And(b.when, e)
}

// unsaid handles what cannot be said. An accept without one of its conditions would let
// in more; a refusal without it would keep out more, and is made a deferral.
func (b *building) unsaid(o settings.Option, why error) (left bool) {
	fate, text := migrate.Stricter, why.Error()
	switch {
	case b.Verb == "accept" || b.Verb == "discard":
		text += "; the statement is omitted, so later rules decide on the mail that it matched"
	case b.Verb == "warn":
		fate, text = migrate.LeftOut, text+"; the statement is omitted"
	case b.LeaveOut || b.stage == "content" || slices.ContainsFunc(harmless, func(word string) bool { return strings.Contains(o.Value+text, word) }):
		fate, left = migrate.Open, true
		text += migrate.ComesIn
	default:
		text += migrate.Deferred + " until you replace or remove the placeholder rule"
	}
	b.note(o, fate, text)
	return left
}

// finish is what the statement becomes.
func (b *building) finish() []migrate.Step {
	defer b.took(settings.Option{Line: b.Line}, "policy."+b.stage) // unless more was said of it
	if b.quiet {
		return b.extra
	}
	if len(b.wrong) > 0 && b.when.IsNever() && b.Verb != "require" { // it is about nobody
		for _, w := range b.wrong {
			b.took(w.of, "not needed: the statement never matches")
		}
		return b.extra
	}
	if len(b.wrong) > 0 {
		leave := b.Verb == "accept" || b.Verb == "discard" || b.Verb == "warn"
		for _, w := range b.wrong {
			leave = b.unsaid(w.of, w.why) || leave
		}
		if leave {
			return b.extra
		}
		when := b.when
		if b.Verb == "require" {
			when = migrate.Always()
		}
		return append(b.extra, migrate.Unsaid(b.step.Name, when))
	}
	if b.refused {
		return append(b.extra, migrate.Step{Name: b.step.Name, If: b.when, Verdict: migrate.Member("rcpt.refusal")})
	}
	if b.Verb == "warn" && len(b.step.Effects) == 0 {
		return b.extra
	}
	if b.skips || b.Verb == "warn" && !b.when.IsAlways() {
		b.step.Effects = b.step.Effects.With("on_error", "skip")
	}
	if b.Verb == "require" {
		b.when = migrate.Not(b.when)
	}
	if b.before != nil { // what stands behind endpass refuses where it does not hold
		not := b.step
		not.Do, not.If, not.Name = "reject", migrate.And(*b.before, migrate.Not(b.when)), not.Name+" else"
		not.Effects = nil
		b.extra = append(b.extra, not)
		b.step.If = *b.before
		b.step.Reply = ""
		return append(b.extra, b.step)
	}
	b.step.If = b.when
	if b.Verb == "accept" {
		b.step.Reply = ""
	}
	return append(b.extra, b.step)
}

// addOption takes one condition or modifier.
func (b *building) addOption(o settings.Option) error {
	if name, ok := strings.CutPrefix(o.Name, "set "); ok {
		return b.variable(name, o)
	}
	if modifier, err := b.modify(o); modifier {
		if err == nil {
			b.took(o, "policy."+b.stage)
		}
		return err
	}
	e, err := b.condition(o)
	if err != nil {
		return err
	}
	if e.Text != "" {
		b.add(o, e)
	}
	b.took(o, "policy."+b.stage)
	return nil
}

// variable is set acl_m_name = text, which holds for mail that fits the conditions before it. Where
// there are none, the text also stands where the ACL uses it.
func (b *building) variable(name string, o settings.Option) error {
	e, err := b.scope().string(o.Value)
	if err == nil && len(b.wrong) > 0 {
		err = b.wrong[0].why
	}
	delete(b.set, name)
	if err != nil {
		b.unset[name] = err
		b.note(o, migrate.LeftOut, err.Error()+"; the variable is not set")
		return nil
	}
	if b.when.IsAlways() {
		delete(b.unset, name)
		if b.Verb != "warn" {
			b.set[name] = e
		}
	}
	b.took(o, "converted to a rule that sets vars."+varName(name))
	effects := migrate.Row{}.With("set", migrate.Row{{Name: varName(name), Value: e.Template()}})
	if b.Verb == "warn" && !b.when.IsAlways() {
		effects = effects.With("on_error", "skip")
	}
	b.extra = append(b.extra, migrate.Step{Name: fmt.Sprintf("set %d", o.No), If: b.when, Effects: effects})
	return nil
}

var (
	// coded begins with a code of its own.
	coded = regexp.MustCompile(`^[45]\d\d[ -]`)
	// inner is an expression one of whose texts does.
	inner = regexp.MustCompile(`[:?] "[45]\d\d `)
)

// modify takes what is no condition.
func (b *building) modify(o settings.Option) (bool, error) {
	if o.Name == "message" && b.Verb == "warn" { // the older way to add a field
		o.Name = "add_header"
	}
	switch o.Name {
	case "message":
		e, err := b.scope().string(o.Value)
		if err != nil {
			b.note(o, migrate.Partly, err.Error()+"; the default reply text is used")
			return true, nil
		}
		if inner.MatchString(e.Text) && b.step.Do != "accept" { // its code is known once there is mail
			b.step.Verdict, b.step.Do = e, ""
			break
		}
		b.step.Reply = reply(b.step.Do, e)
	case "endpass":
		before := b.when
		b.before, b.when = &before, migrate.Always()
	case "delay":
		b.delay(o)
	case "add_header":
		for _, field := range strings.Split(strings.ReplaceAll(placed.ReplaceAllString(o.Value, ""), `\n`, "\n"), "\n") {
			if e, err := b.scope().string(strings.TrimSpace(field)); err != nil {
				b.note(o, migrate.Partly, err.Error()+"; the header is not added")
			} else if fieldName.MatchString(e.Template()) {
				b.addTo("headers_add", e.Text)
			}
		}
	case "remove_header":
		b.addTo("headers_remove", split(o.Value, ':')...)
	case "control":
		b.control(o)
	case "log_message", "logwrite", "log_reject_target":
		b.took(o, "not needed: the log and the message history record the name of the rule instead")
	case "continue", "queue":
		b.note(o, migrate.LeftOut, migrate.NoEffect)
	default:
		return false, nil
	}
	return true, nil
}

var (
	// placed says where a field is put.
	placed = regexp.MustCompile(`^:\w+:\s*`)
	// fieldName begins a field.
	fieldName = regexp.MustCompile(`^([!-9;-~]+:|\$\{)`)
)

// addTo adds texts to a list of the rule.
func (b *building) addTo(key string, texts ...string) {
	before, _ := b.step.Effects.Get(key).([]string)
	b.step.Effects = without(b.step.Effects, key).With(key, append(before, texts...))
}

// delay has the reply wait.
func (b *building) delay(o settings.Option) {
	d, err := time.ParseDuration(o.Value)
	if err != nil {
		b.note(o, migrate.LeftOut, "the delay is not a constant duration, so the reply is not delayed")
		return
	}
	if d > time.Minute {
		o.Value = "1m"
		b.note(o, migrate.Partly, "the delay is reduced to the maximum of one minute")
	}
	b.step.Effects = without(b.step.Effects, "delay").With("delay", o.Value)
}

// reply is a message as the reply to a client. One whose code is not known before there
// is mail is a text that the rule's code stands before.
func reply(do string, e migrate.Expression) string {
	text := e.Template()
	if text == "" || coded.MatchString(text) {
		return text
	}
	if do == "defer" {
		return "451 4.7.1 " + text
	}
	return "550 5.7.1 " + text
}

// control is what the relay is to do with the message.
func (b *building) control(o settings.Option) {
	word, _, _ := strings.Cut(o.Value, "/")
	switch word {
	case "submission":
		s := migrate.Row{}
		for _, said := range b.Said {
			if said.Name != "hosts" || said.Not {
				continue
			}
			if t, err := expansion.Parse(said.Value); err == nil {
				if e, err := b.scope().list(hosts, migrate.Member("client.ip"), t); err == nil && strings.HasPrefix(e.Text, "client.ip in nets.") {
					s = s.With("from", strings.TrimPrefix(e.Text, "client.ip in nets."))
				}
			}
		}
		_, ofLogins := settings.Get(b.Said, "authenticated")
		if b.submission == nil || b.submission.Get("from") != nil && len(s) == 0 && !ofLogins {
			b.submission = s
		}
		b.took(o, "listeners[].submission")
	case "freeze":
		hold := migrate.Row{{Name: "final", Value: "false"}} // holding mail does not accept it
		if b.stage != "rcpt" {
			hold = nil
		}
		if len(b.wrong) == 0 {
			b.extra = append(b.extra, migrate.Step{Name: b.step.Name + " freeze", If: b.when, Do: "hold", Effects: hold, GoesOn: true})
		}
	case "fakereject", "fakedefer":
		b.note(o, migrate.Partly, "the client receives a success reply instead of the fake error")
	case "dmarc_disable_verify", "dkim_disable_verify", "no_enforce_sync", "enforce_sync", "no_delay_flush", "no_callout_flush", "queue_only", "no_multiline_responses":
		b.took(o, "not needed: it does not affect which mail is accepted or how it is routed")
	default:
		b.note(o, migrate.LeftOut, migrate.NoEffect)
	}
}
