package exim

import (
	"fmt"
	"slices"
	"strings"

	"quorumta/migrate"
)

// spamThreshold is SpamAssassin's default score at which a message counts as spam.
const spamThreshold = "5.0"

// addScanner adds the filter for av_scanner or spamd_address, unless it exists, and returns its name.
// otherwise is the address to use if the option is unset.
func (c *conversion) addScanner(option, name, kind, otherwise string) (string, error) {
	o, ok := findOption(c.file.Main, option)
	value := strings.TrimSpace(strings.TrimPrefix(o.Value, "clamd:"))
	switch {
	case !ok:
		value = otherwise
	case option == "av_scanner" && !strings.HasPrefix(o.Value, "clamd:"):
		return "", fmt.Errorf("the scanner %s is not supported", o.Value)
	}
	if value == "" {
		return "", fmt.Errorf("%s is not set", option)
	}
	words := slices.DeleteFunc(strings.Fields(strings.Split(value, " : ")[0]), func(word string) bool { return strings.Contains(word, "=") })
	at := strings.Join(words, ":") // "127.0.0.1 783"
	if strings.Contains(value, "variant=rspamd") {
		name = "rspamd"
		kind = "rspamd"
		at = "http://" + at
	}
	for _, f := range c.result.Filters {
		if f.Get("name") == name {
			return name, nil
		}
	}
	c.reportConverted(o, "filters")
	row := migrate.Mapping{}.With("name", name).With(kind, at)
	if c.scannerIsOptional(map[string]string{"av_scanner": "malware", "spamd_address": "spam"}[option]) {
		row = row.With("on_error", "skip")
	}
	c.result.Filters = append(c.result.Filters, row)
	return name, nil
}

// scannerIsOptional reports whether every statement that uses the named condition lets mail pass while the
// scanner is down.
func (c *conversion) scannerIsOptional(condition string) bool {
	for _, a := range c.file.ACLs {
		for _, s := range a.Statements {
			if o, ok := findOption(s.Options, condition); ok && s.Verb != "warn" && !strings.Contains(o.Value, "/defer_ok") {
				return false
			}
		}
	}
	return true
}

// spamVariable returns the expression for $spam_score or another variable that the spam condition sets.
func (c *conversion) spamVariable(variable string) (migrate.Expression, error) {
	name, err := c.addScanner("spamd_address", "spamassassin", "spamd", "127.0.0.1 783")
	score := migrate.Member("filters." + name + ".score")
	found := migrate.Member("filters." + name + ".found")
	switch {
	case variable == "spam_score":
		return migrate.Function("string", score), err
	case variable == "spam_score_int":
		return migrate.Function("string", migrate.Function("int", migrate.Relation(score, "*", migrate.Member("10.0")))), err
	case variable == "spam_report":
		return found, err
	case name == "rspamd":
		return found.Call("split", migrate.Text(":")).Index(0), err
	}
	return migrate.Conditional(migrate.Relation(score, ">=", migrate.Member(spamThreshold)), migrate.Text("reject"), migrate.Text("no action")), err
}

// malwareCondition returns a condition that the virus scanner found malware.
func (c *conversion) malwareCondition() (migrate.Expression, error) {
	name, err := c.addScanner("av_scanner", "clamav", "clamd", "")
	return migrate.Relation(migrate.Member("filters."+name+".found"), "!=", migrate.Text("")), err
}

// spamCondition returns a condition that the spam score reaches spamThreshold. With "user:true", the message
// is scanned and the condition is always true.
func (c *conversion) spamCondition(value string) (migrate.Expression, error) {
	name, err := c.addScanner("spamd_address", "spamassassin", "spamd", "127.0.0.1 783")
	if err != nil || strings.HasSuffix(strings.TrimSuffix(value, "/defer_ok"), ":true") {
		return migrate.Always(), err
	}
	return migrate.Relation(migrate.Member("filters."+name+".score"), ">=", migrate.Member(spamThreshold)), nil
}
