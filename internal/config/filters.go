package config

import (
	"strconv"

	"quorumta/internal/config/value"
	"quorumta/internal/policy"
)

// Filter is a program that looks at messages.
type Filter = value.Filter

// FilterFacts are the groups of names that conditions of filters see.
func FilterFacts() []string { return append(ClientFacts(), "rcpt") }

// ClientFacts are those of them that are the same for all recipients.
func ClientFacts() []string { return []string{"client", "sender"} }

// filters checks the programs that look at messages.
func (c *checker) filters() {
	names := map[string]bool{}
	for i := range c.file.Filters {
		f := &c.file.Filters[i]
		path := "filters[" + strconv.Itoa(i) + "]"
		c.name(path, f.Name, names)
		if err := policy.CheckName(f.Name); f.Name != "" && err != nil {
			c.faultAt(path+".name", err.Error(), "policy rules refer to a filter by name, as in filters.NAME.score")
		}
		c.condition(path+".if", f.If, FilterFacts()...)
		c.choice(path+".on_error", f.OnError, "", "defer", "skip")
		if key, what, hint := f.Fault(); what != "" {
			c.faultAt(path+key, what, hint)
		} else if f.Rspamd == nil {
			c.authSockets(path+"."+f.Kind(), f.Servers())
		}
	}
}
