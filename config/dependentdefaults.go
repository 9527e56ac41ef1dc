package config

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/config/value"
)

// defaultFailedRetention is the default of keep.failed, unless other retention settings ask for less.
const defaultFailedRetention = value.Duration(7 * 24 * time.Hour)

// applyDependentDefaults fills in the unset keys whose defaults depend on other keys. It runs after the validation,
// which concerns only what the file says.
func (c *checker) applyDependentDefaults() {
	f := c.file
	keepsNothing := (c.isKeySet("keep.content") && f.Keep.Content == 0) || (c.isKeySet("keep.undelivered") && f.Keep.Undelivered == 0)
	if !c.isKeySet("keep.failed") && !keepsNothing {
		f.Keep.Failed = min(defaultFailedRetention, f.Keep.History)
	}
	if !c.isKeySet("retry_limits.per_message") && c.isKeySet("retry_limits.delay_after_cutoff") {
		f.RetryLimits.PerMessage = false // the written key would have no effect otherwise
	}
	for i, l := range f.Logins {
		if ldap := l.LDAP; ldap != nil && c.impliesStartTLS("logins["+strconv.Itoa(i)+"]", ldap.CA, ldap.Servers) {
			ldap.StartTLS = true
		}
	}
	for i, l := range f.Lookups {
		if ldap := l.LDAP; ldap != nil && c.impliesStartTLS("lookups["+strconv.Itoa(i)+"]", ldap.CA, ldap.Servers) {
			ldap.StartTLS = true
		}
	}
}

// impliesStartTLS reports whether the LDAP settings of the entry at path have a CA that only STARTTLS would use, and
// leave starttls unset.
func (c *checker) impliesStartTLS(path, ca string, servers []string) bool {
	isPlaintext := func(server string) bool { return strings.HasPrefix(strings.ToLower(server), "ldap://") }
	return ca != "" && slices.ContainsFunc(servers, isPlaintext) && !c.isKeySet(path+".ldap.starttls")
}

// isKeySet reports whether the file or one of its includes has the key.
func (c *checker) isKeySet(path string) bool {
	_, ok := c.Positions[path]
	return ok
}
