package config

import (
	"errors"
	"strconv"
	"strings"

	"quorumta/config/value"
	"quorumta/policy"
)

// RateVariableGroups returns the groups of policy variables available to a rate limit's expressions. The group "asked"
// allows the queries that are reserved for policy rules, such as dnsbl.
func RateVariableGroups(r *value.Rate) []string {
	switch {
	case r.Connections != "" || r.FailedLogins != "":
		return ConnectVariableGroups()
	case r.Failures != "":
		return []string{"client", "sender"}
	case r.Messages != "" || r.Bytes != "":
		return []string{"client", "sender", "message", "asked"}
	}
	return []string{"client", "sender", "rcpt", "message", "asked"}
}

// RateKey compiles the "per" expression, by which a rate limit groups its counts. It returns nil if there is
// none. The error is a policy.Faults.
func RateKey(env *policy.Env, r *value.Rate) (*policy.Template, error) {
	if r.Per == "" {
		return nil, nil
	}
	t, err := env.Template("${"+r.Per+"}", RateVariableGroups(r)...)
	if errs, ok := errors.AsType[policy.CompileErrors](err); ok {
		for i := range errs {
			if errs[i].Line == 1 {
				errs[i].Column -= len("${")
			}
		}
	}
	return t, err
}

// checkRates validates the inbound rate limits.
func (c *checker) checkRates() {
	names := map[string]bool{}
	for i := range c.file.Rates {
		r := &c.file.Rates[i]
		path := "rates[" + strconv.Itoa(i) + "]"
		groups := RateVariableGroups(r)
		c.checkUniqueName(path, r.Name, names)
		if len(r.Limits()) == 0 {
			c.errorAt(path, "this entry in \"rates\" sets no limit",
				"set messages, recipients, bytes, connections, failed_logins or failures, as in messages: 100/1h")
		}
		c.checkCondition(path+".if", r.If, groups...)
		if c.file.env != nil {
			_, err := RateKey(c.file.env, r)
			c.reportCompileError(path+".per", err)
		}
		for _, l := range r.Limits() {
			c.checkTemplate(path+"."+l.Key, l.Text, groups...)
			if _, err := l.Parse(l.Text); err != nil && !strings.Contains(l.Text, "${") {
				c.errorAt(path+"."+l.Key, err.Error(), "")
			}
		}
		c.checkTemplate(path+".reply", r.Reply.Text, groups...)
		c.checkRateAction(path, r)
	}
}

// checkRateAction validates the action that a rate limit takes when it is exceeded.
func (c *checker) checkRateAction(path string, r *value.Rate) {
	verdicts := []string{"", "defer", "reject", "hold", "discard"}
	if r.Connections != "" || r.FailedLogins != "" {
		// There is no message to hold or discard yet.
		verdicts = verdicts[:3]
	}
	c.checkChoice(path+".do", r.Action, verdicts...)
	if r.Reply != (value.Reply{}) && (r.Action == "hold" || r.Action == "discard") {
		c.errorAt(path+".reply", "\"reply\" applies only to rate limits that reject or defer", "")
	}
	if r.Connections != "" && strings.Contains(r.Per, "client.login") {
		c.errorAt(path+".per", "connections cannot be counted per client.login, because clients connect before they authenticate",
			"count connections per client.ip and messages per client.login")
	}
}

// checkGreylists validates the greylisting rules.
func (c *checker) checkGreylists() {
	for i, r := range c.file.Policy.Connect {
		if r.Greylist != 0 {
			c.errorAt("policy.connect["+strconv.Itoa(i)+"].greylist",
				"\"greylist\" cannot be used in policy.connect, where sender and recipient are not known yet", "move the rule to policy.rcpt")
		}
	}
	for i, r := range c.file.Policy.RCPT {
		path := "policy.rcpt[" + strconv.Itoa(i) + "].greylist"
		if r.Greylist != 0 && (r.Action != "" || r.Verdict != "") {
			c.errorAt(path, "\"greylist\" cannot be combined with \"do\" or \"verdict\"", "put the action in a separate rule after the greylist rule")
		}
	}
}
