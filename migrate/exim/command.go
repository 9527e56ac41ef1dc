package exim

import (
	"slices"
	"strings"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

// commandKey is the section that holds the settings for the sendmail command.
const commandKey = "listeners[].submission.sendmail"

// commandSettings converts the options that determine the sender, headers and recipients of local programs' mail.
func (c *conversion) commandSettings() migrate.Mapping {
	// flag returns a boolean option or its default, and reports the option as converted.
	flag := func(name string, defaultValue bool) bool {
		o, set := findOption(c.file.Main, name)
		c.reportConverted(o, "converted to "+commandKey)
		return (set && isTrue(o.Value)) || (!set && defaultValue)
	}
	senders, _ := findOption(c.file.Main, "untrusted_set_sender")
	if senders.Value != "" && senders.Value != "*" {
		c.report(senders, migrate.Changed,
			"the patterns are not converted, so untrusted accounts cannot choose their sender; add those that must to "+commandKey+".trusted_users")
	}
	c.reportConverted(senders, "converted to "+commandKey)
	senderHeader := ""
	check := flag("local_from_check", true)
	retain := flag("local_sender_retain", false)
	if check {
		senderHeader = "replace"
	} else if !retain {
		senderHeader = "remove"
	}
	c.result.ReportGeneral(c.Path, "sendmail command (default)",
		"it always removes Bcc, repairs a malformed From, and ends a full name at its first comma; for mail that it saves while no node is running, -t adds its arguments to the recipients, and a generated From has the address given with -f")
	return migrate.Mapping{}.With("remove_arguments", flag("extract_addresses_remove_arguments", true)).With("trusted_users", c.trustedUsers()).
		With("full_name", true).With("own_sender", senders.Value != "*").With("sender_header", senderHeader)
}

// accountName matches the name of an account, as opposed to a user ID or an expansion.
var accountName = lazyregexp.New(`^[A-Za-z_][\w.-]*$`)

// trustedUsers returns the accounts that Exim trusts: root, its own, and those in trusted_users.
func (c *conversion) trustedUsers() []string {
	names := []string{"root"}
	if own, _ := c.option("exim_user"); accountName.MatchString(own) {
		names = append(names, own)
	}
	const remedy = "; add the names of the accounts to " + commandKey + ".trusted_users"
	users, _ := findOption(c.file.Main, "trusted_users")
	for _, name := range splitList(users.Value, ':') {
		if accountName.MatchString(name) {
			names = append(names, name)
		} else if name != "" {
			c.report(users, migrate.Changed, "only account names are converted"+remedy)
		}
	}
	c.reportConverted(users, "converted to "+commandKey)
	if groups, _ := findOption(c.file.Main, "trusted_groups"); strings.TrimSpace(groups.Value) != "" {
		c.report(groups, migrate.Changed, "groups are not converted"+remedy)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
