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

// DefaultedKeys returns the paths of the unset keys that are in force although format version 13 left them off:
// keep.failed, retry_limits.per_message, outage_wait, next_hop_check.interval and each starttls that follows from a ca.
func (f *File) DefaultedKeys() []string { return slices.Clone(f.defaultedKeys) }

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
	c.recordDefault("keep.failed", f.Keep.Failed > 0)
	c.recordDefault("retry_limits.per_message", f.RetryLimits.PerMessage)
	c.recordDefault("outage_wait", true)
	c.recordDefault("next_hop_check.interval", true)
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
	return c.recordDefault(path+".ldap.starttls", ca != "" && slices.ContainsFunc(servers, isPlaintext))
}

// recordDefault adds a key to File.DefaultedKeys if it is unset and its default is in force, and reports whether it did.
func (c *checker) recordDefault(path string, inForce bool) bool {
	if !inForce || c.isKeySet(path) {
		return false
	}
	c.file.defaultedKeys = append(c.file.defaultedKeys, path)
	return true
}

// isKeySet reports whether the file or one of its includes has the key.
func (c *checker) isKeySet(path string) bool {
	_, ok := c.Positions[path]
	return ok
}
