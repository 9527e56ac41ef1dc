package config

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/config/value"
)

// restrictableExtensions are the SMTP extensions that a listener can limit to certain clients.
var restrictableExtensions = []string{"DSN", "CHUNKING", "PIPELINING", "SMTPUTF8"}

// checkExtensions validates the settings that offer SMTP extensions to certain clients only. Times are limited
// to nine digits of seconds (RFC 4865, section 4, and RFC 2852, section 4).
func (c *checker) checkExtensions(path string, l value.Listener) {
	for _, keyword := range slices.Sorted(maps.Keys(l.Extensions)) {
		at := path + ".extensions." + keyword
		if !slices.Contains(restrictableExtensions, keyword) {
			c.errorAt(at, "the extension "+keyword+" is unknown or cannot be restricted", "use one of "+strings.Join(restrictableExtensions, ", "))
			continue
		}
		if l.Extensions[keyword] != "off" {
			c.checkNetName(at, l.Extensions[keyword], keyword+" must be \"off\" or the name of a network defined under \"nets\"")
		}
	}
	if l.Priority != "" {
		c.checkNetName(path+".priority", l.Priority, "set \"priority\" to the name of a network defined under \"nets\"")
	}
	if r := l.FutureRelease; r != nil {
		c.checkNetName(path+".future_release.from", r.From, "set \"from\" to the name of a network defined under \"nets\"")
		if time.Duration(r.Max) >= 1e9*time.Second {
			c.errorAt(path+".future_release.max", "future_release.max must be less than 31 years", "for example: max: 30d")
		}
	}
	if r := l.DeliverBy; r != nil {
		c.checkNetName(path+".deliver_by.from", r.From, "set \"from\" to the name of a network defined under \"nets\"")
		if minimum := time.Duration(r.Min); minimum >= 1e9*time.Second || minimum%time.Second != 0 {
			c.errorAt(path+".deliver_by.min", "deliver_by.min must be a whole number of seconds and less than 31 years", "for example: min: 1m")
		}
	}
}

// checkNetName records an error if no network with that name is defined under nets.
func (c *checker) checkNetName(path, name, hint string) {
	if c.file.Nets[name] == nil {
		c.errorAt(path, "unknown network "+name, hint)
	}
}

// PriorityVariableGroups returns the groups of policy variables available to priority rules.
func PriorityVariableGroups() []string { return []string{"client", "sender", "message", "header"} }

// checkPriorities validates the rules that assign message priorities.
func (c *checker) checkPriorities() {
	names := map[string]bool{}
	for i, r := range c.file.Priorities {
		path := "priorities[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, r.Name, names)
		c.checkCondition(path+".if", r.If, PriorityVariableGroups()...)
	}
}
