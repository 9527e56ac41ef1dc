package config

import (
	"slices"
	"strconv"
	"time"

	"quorumta/config/value"
)

// NextHopCheck configures the periodic check of next hops.
type NextHopCheck struct {
	Interval   value.Duration `yaml:"interval" default:"15m" preview:"irrelevant" doc:"How often each node connects and logs in to the hosts that routers name, without sending mail. It must be at least ~1m~, or ~0s~ to turn the checks off. See [Checking next hops](delivery.md#checking-next-hops)"`
	Except     []string       `yaml:"except" type:"list of router names" show:"shown" preview:"irrelevant" doc:"Routers whose hosts are not checked"`
	Recipients []Address      `yaml:"recipients" type:"list of addresses" show:"shown" preview:"irrelevant" doc:"Addresses for which each check also repeats ~quorumta test delivery~. This covers the next hop's permission to relay, and hosts and credentials that depend on the mail"`
	Sender     Address        `yaml:"sender" unset:"~postmaster~" show:"shown" preview:"irrelevant" doc:"Envelope sender for the checks, and the default for ~quorumta test delivery~"`
}

// checkNextHopCheck validates the next_hop_check section.
func (c *checker) checkNextHopCheck() {
	n := &c.file.NextHopCheck
	if n.Interval != 0 && n.Interval < value.Duration(time.Minute) {
		c.errorAt("next_hop_check.interval", "next_hop_check.interval must be at least 1m", "use 15m, or 0s to turn the checks off")
	}
	if n.Interval == 0 && len(n.Recipients) > 0 {
		c.errorAt("next_hop_check.recipients", "next_hop_check.recipients has no effect with an interval of 0s", "remove the interval or the recipients")
	}
	for i, name := range n.Except {
		if !slices.ContainsFunc(c.file.Routers, func(r Router) bool { return r.Name == name }) {
			c.errorAt("next_hop_check.except["+strconv.Itoa(i)+"]", "unknown router "+strconv.Quote(name), `use the name of an entry in "routers"`)
		}
	}
}
