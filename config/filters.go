package config

import (
	"strconv"

	"quorumta/policy"
)

// FilterVariableGroups returns the groups of policy variables available to filter conditions.
func FilterVariableGroups() []string { return append(ClientVariableGroups(), "rcpt") }

// ClientVariableGroups returns the subset of FilterVariableGroups that is the same for all recipients.
func ClientVariableGroups() []string { return []string{"client", "sender"} }

// checkFilters validates the filters section.
func (c *checker) checkFilters() {
	names := map[string]bool{}
	for i := range c.file.Filters {
		f := &c.file.Filters[i]
		path := "filters[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, f.Name, names)
		if err := policy.CheckName(f.Name); f.Name != "" && err != nil {
			c.errorAt(path+".name", err.Error(), "policy rules refer to a filter by name, as in filters.NAME.score")
		}
		c.checkCondition(path+".if", f.If, FilterVariableGroups()...)
		if key, message, hint := f.Validate(); message != "" {
			c.errorAt(path+key, message, hint)
		} else if f.Rspamd == nil {
			c.checkServiceSockets(path+"."+f.Kind(), f.Servers())
		}
	}
}
