package config

import (
	"strconv"

	"quorumta/config/strict"
)

// WarmUp configures how the volume of a new IP address grows, in recipients per day and provider. Zero selects
// the default.
type WarmUp struct {
	FirstDay int     `yaml:"first_day" default:"50" min:"1" zero:"unset" doc:"Maximum number of recipients per mailbox provider on the first day"`
	Growth   float64 `yaml:"growth" default:"1.5" above:"1" max:"10" zero:"unset" doc:"Factor by which the daily limit grows after a day of successful deliveries"`
	Until    int     `yaml:"until" default:"100000" max:"1000000" zero:"unset" doc:"Daily limit at which warm-up ends and the limit is removed"`
}

// checkWarmUp validates the warm-up settings of the pool's addresses. At least one address must not be warming
// up.
func (p *AddressPool) checkWarmUp(c sectionChecker) {
	warmingUpCount := 0
	for i, a := range p.Addresses {
		if a.WarmUp == nil {
			continue
		}
		path := "addresses[" + strconv.Itoa(i) + "].warm_up"
		w := strict.WithDefaults(*a.WarmUp)
		warmingUpCount++
		switch {
		case w.FirstDay >= w.Until:
			c.AddError(path+".first_day", "\"first_day\" must be at least 1 and less than \"until\"", "for example: first_day: 50, until: 100000")
		case warmingUpCount == len(p.Addresses):
			c.AddError(path, "every address in the pool has warm_up set, so mail over the daily limits has no address to use",
				"add an established address, or replace warm_up with a rule under \"sites\" that has \"per: address\"")
		}
	}
}
