package config

import (
	"strconv"
	"strings"
	"time"

	"quorumta/config/value"
	"quorumta/internal/lazyregexp"
	"quorumta/internal/timeutil"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/policy"
)

// Policy holds the rules of each stage.
type Policy struct {
	Connect []value.Rule `yaml:"connect" preview:"evaluated" like:"rcpt" doc:"Rules evaluated when a client connects, before the greeting. They have the same keys as ~policy.rcpt~, but no sender or recipient variables. See [Policy rules](policy.md#rules)"`
	RCPT    []value.Rule `yaml:"rcpt" preview:"evaluated" doc:"Rules evaluated in order for each RCPT TO command. A recipient that no rule accepts is rejected"`
	Content []value.Rule `yaml:"content" preview:"evaluated" like:"rcpt" doc:"Rules evaluated after the message content is received. They have the same keys as ~policy.rcpt~. See [Content rules](policy.md#content-rules)"`
	Results string       `yaml:"authentication_results" type:"condition" unset:"never" doc:"Selects the mail that gets an ~Authentication-Results~ header with SPF, DKIM, DMARC and ARC results. Variables: ~client~, ~sender~, ~message~"`
}

// verdicts are the valid values of a rule's "do" key.
var verdicts = []string{"accept", "reject", "defer", "discard", "hold"}

// maxRuleDelay is the longest time for which a rule may delay a client.
const maxRuleDelay = time.Minute

// ConnectVariableGroups returns the groups of policy variables available to policy.connect rules.
func ConnectVariableGroups() []string { return []string{"client", "asked"} }

// AuthResultsVariableGroups returns the groups of policy variables available to policy.authentication_results.
func AuthResultsVariableGroups() []string { return []string{"client", "sender", "message"} }

// SubjectVariableGroups returns the groups of policy variables available to keep.subjects.
func SubjectVariableGroups() []string {
	return []string{"client", "sender", "rcpt", "message", "header"}
}

// checkPolicy validates the rules of all policy stages.
func (c *checker) checkPolicy() {
	p := &c.file.Policy
	c.checkStage("policy.connect", p.Connect, ConnectVariableGroups()...)
	c.checkStage("policy.rcpt", p.RCPT)
	c.checkCondition("policy.authentication_results", p.Results, AuthResultsVariableGroups()...)
	c.checkStage("policy.content", p.Content, policy.ContentStageGroups()...)
	if !c.file.Cluster.Witness { // it accepts no mail, and may lack the lists and tables
		c.checkCondition("keep.subjects", c.file.Keep.Subjects, SubjectVariableGroups()...)
	}
	c.checkGreylists()
}

// checkStage validates the rules of one policy stage, which may use the given groups of policy variables.
func (c *checker) checkStage(stage string, rules []value.Rule, groups ...string) {
	names := map[string]bool{}
	for i := range rules {
		r := &rules[i]
		path := stage + "[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, r.Name, names)
		c.checkCondition(path+".if", r.If, groups...)
		c.checkRuleVerdict(path, r)
		if r.Verdict != "" {
			c.checkStringExpression(path+".verdict", r.Verdict, groups...)
		}
		c.checkTemplate(path+".reply", r.Reply.Text, groups...)
		c.checkRuleEffects(path, r, groups...)
		c.checkJournal(path+".journal", r.Journal, groups...)
		c.checkApplication(path+".application", r.Application, groups...)
		c.checkContentStageKeys(path, r, stage == "policy.content")
	}
}

// checkRuleVerdict validates a rule's action and reply.
func (c *checker) checkRuleVerdict(path string, r *value.Rule) {
	switch {
	case r.Action != "" && r.Verdict != "":
		c.errorAt(path+".verdict", "\"do\" and \"verdict\" cannot both be set", "use \"do\" for a fixed action, or \"verdict\" to take the action from a table")
	case r.Greylist != 0: // greylisting is the rule's action
	case r.Action != "":
		c.checkChoice(path+".do", r.Action, verdicts...)
	case r.Verdict == "" && len(r.Set) == 0 && len(r.HeadersAdd) == 0 && len(r.HeadersRemove) == 0 && r.Delay+r.Redirect+r.Copy+r.Journal+r.Application == "":
		c.errorAt(path, "the rule has no action",
			"set \"do\" to one of "+strings.Join(verdicts, ", ")+", or add an effect such as \"set\", \"headers_add\" or \"delay\"")
	}
	if r.Reply != (value.Reply{}) && r.Action != "reject" && r.Action != "defer" && r.Greylist == 0 {
		message := "\"reply\" applies only to rules that reject or defer"
		if r.Action == "accept" {
			message = "\"reply\" cannot be used with \"do: accept\""
		}
		c.errorAt(path+".reply", message, "")
	}
}

// varNamePattern matches the names that may follow "vars.".
var varNamePattern = lazyregexp.New(`^[A-Za-z_][A-Za-z0-9_]{0,63}$`)

// checkRuleEffects validates a rule's set, headers_add, headers_remove and delay keys.
func (c *checker) checkRuleEffects(path string, r *value.Rule, groups ...string) {
	for name, text := range r.Set {
		if !varNamePattern.MatchString(name) {
			c.errorAt(path+".set."+name, strconv.Quote(name)+" is not a valid variable name",
				"use up to 64 letters, digits and underscores, starting with a letter or underscore")
		}
		c.checkTemplate(path+".set."+name, text, groups...)
	}
	for i, field := range r.HeadersAdd {
		at := path + ".headers_add[" + strconv.Itoa(i) + "]"
		switch {
		case IsLiteralHeader(c.file.env, field, groups...):
			c.checkTemplate(at, field, groups...)
		case headerWithoutColon.MatchString(field):
			c.errorAt(at, strconv.Quote(field)+" has no colon after the header name", `write "Name: value"`)
		default:
			c.checkStringExpression(at, field, groups...)
		}
	}
	for i, name := range r.HeadersRemove {
		at := path + ".headers_remove[" + strconv.Itoa(i) + "]"
		if _, isPattern, err := header.CompilePattern(name); err != nil {
			c.errorAt(at, err.Error(), "the pattern between the slashes must be a Go (RE2) regular expression")
		} else if !isPattern {
			c.checkRemovedHeader(at, name)
		}
	}
	if r.Delay == "" {
		return
	}
	c.checkTemplate(path+".delay", r.Delay, groups...)
	if strings.Contains(r.Delay, "${") {
		return
	}
	switch d, err := timeutil.ParseDuration(r.Delay); {
	case err != nil:
		c.errorAt(path+".delay", strconv.Quote(r.Delay)+": "+err.Error(), "")
	case d > maxRuleDelay:
		c.errorAt(path+".delay", "\"delay\" must be at most 1m", "longer delays tie up connections and can make clients time out")
	}
}

// checkContentStageKeys validates the keys that depend on the stage: redirect and copy require policy.content,
// and greylist is not allowed there.
func (c *checker) checkContentStageKeys(path string, r *value.Rule, isContentStage bool) {
	if isContentStage && r.Greylist != 0 {
		c.errorAt(path+".greylist", "\"greylist\" cannot be used in policy.content", "move the rule to policy.rcpt")
	}
	for key, text := range map[string]string{"redirect": r.Redirect, "copy": r.Copy} {
		at := path + "." + key
		if text == "" {
			continue
		}
		switch {
		case !isContentStage:
			c.errorAt(at, strconv.Quote(key)+" is allowed only in policy.content", "move the rule there, or use the \"rewrites\" section to change recipients")
		case strings.Contains(text, "${"):
			c.checkTemplate(at, text, policy.ContentStageGroups()...)
		default:
			c.checkAddressList(at, text)
		}
	}
}

// checkJournal validates the journal addresses of a rule or router.
func (c *checker) checkJournal(path, text string, groups ...string) {
	if strings.Contains(text, "${") {
		c.checkTemplate(path, text, groups...)
	} else if text != "" {
		c.checkAddressList(path, text)
	}
}

// checkApplication validates the application name that a rule assigns.
func (c *checker) checkApplication(path, text string, groups ...string) {
	if strings.Contains(text, "${") {
		c.checkTemplate(path, text, groups...)
	} else if text != "" && !mail.ValidApplicationName(strings.ToLower(text)) {
		c.errorAt(path, strconv.Quote(text)+" is not a valid application name",
			"use up to 63 letters, digits, dots and hyphens, starting and ending with a letter or digit, or an expression in ${…}")
	}
}

// checkAddressList validates a comma-separated list of email addresses.
func (c *checker) checkAddressList(path, text string) {
	for address := range strings.SplitSeq(text, ",") {
		if a, err := mail.ParseAddress(strings.TrimSpace(address)); err != nil || a.Domain == "" {
			c.errorAt(path, strconv.Quote(strings.TrimSpace(address))+" is not a valid email address",
				"use a full address such as ann@corp.example, or an expression in ${…}")
		}
	}
}

// literalHeader matches the start of a header that is written literally, as opposed to an expression.
var literalHeader = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9_-]*:`)

// headerWithoutColon matches a header whose colon is missing. Two bare words are never a valid expression.
var headerWithoutColon = lazyregexp.New(`^[A-Za-z][A-Za-z0-9-]* +[A-Za-z0-9]+$`)

// IsLiteralHeader reports whether a headers_add entry is a literal header, such as "X-Spam: yes", and not an
// expression that yields one.
func IsLiteralHeader(env *policy.Env, text string, groups ...string) bool {
	if !literalHeader.MatchString(text) || env == nil {
		return false
	}
	_, err := env.Text(text, groups...)
	return err != nil
}

// checkTemplate compiles a string that may contain ${expression} and records any errors.
func (c *checker) checkTemplate(path, text string, groups ...string) {
	if text == "" || c.file.env == nil {
		return
	}
	_, err := c.file.env.Template(text, groups...)
	c.reportCompileError(path, err)
}
