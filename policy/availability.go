package policy

import "strings"

// availabilityByGroup maps a variable, or else its group, to the main sections whose expressions can use it.
var availabilityByGroup = map[string]string{
	"client":       "policy rules, routers, transports and rewrites",
	"sender":       "policy.rcpt, policy.content, routers, transports, rewrites and retry",
	"rcpt":         "policy.rcpt, policy.content, routers, transports and retry",
	"message":      "policy.rcpt, policy.content, routers and transports",
	"spf":          "policy.rcpt and policy.content",
	"address":      "rewrites, and in the senders of logins and api",
	"site":         "sites",
	"site.hosts":   "sites and transports",
	"rates":        "policy rules",
	"message.age":  "dsn",
	"message.bulk": "dsn",
	"reply":        "dsn",

	"rcpt.known":      "policy.rcpt and policy.content",
	"rcpt.refusal":    "policy.rcpt and policy.content",
	"rcpt.verified":   "policy.rcpt and policy.content",
	"sender.known":    "policy.rcpt and policy.content",
	"sender.verified": "policy.rcpt and policy.content",
}

// describeAvailability returns a clause that says where a variable can be used.
func describeAvailability(name string) string {
	group, _, _ := strings.Cut(name, ".")
	switch {
	case group == "from":
		return "it comes from the From header, which only policy.content, dkim and arc rules can read"
	case group == "header":
		return "only policy.content rules and the conditions of routers, priorities and dsn can use it"
	case availabilityByGroup[name] != "":
		return "it is available in " + availabilityByGroup[name]
	}
	return "it is available in " + availabilityByGroup[group]
}

// presenceHint returns the message for has(name), where name is a variable instead of a key of a map.
func presenceHint(name string) string {
	group, _, _ := strings.Cut(name, ".")
	message := "has() tests only the keys of a map such as vars, and " + name + " is always defined"
	switch group {
	case "nets", "lists", "lookups":
		return message + ": write VALUE in " + name
	}
	return message + `: compare its value, as in client.login != ""`
}
