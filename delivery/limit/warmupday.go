package limit

import "math"

// WarmUpPlan is the warm-up schedule of a new IP address, in recipients per day and provider.
type WarmUpPlan struct {
	// FirstDay is the initial limit. Once the limit reaches Until, the address is warm and unlimited.
	FirstDay, Until int
	// Growth multiplies the limit after each good day.
	Growth float64
}

// WarmUpShare identifies the traffic from one source address to one provider.
type WarmUpShare struct {
	Address, Provider string
	Plan              WarmUpPlan
}

// WarmUpDay holds one day's limit and counters for a WarmUpShare, for one node or for the cluster.
type WarmUpDay struct {
	// Date has the form 2026-12-24.
	Date string `json:"date"`
	// Limit is the number of recipients allowed that day. Warm is set once the plan is complete.
	Limit int  `json:"limit"`
	Warm  bool `json:"warm,omitempty"`
	// Assigned counts the recipients assigned within the limit. Delivered counts those that the provider
	// accepted, and Blamed those that it refused because of our address or content.
	Assigned  int `json:"assigned"`
	Delivered int `json:"delivered"`
	Blamed    int `json:"blamed"`
}

// BlocksGrowth reports whether more than 5% of the replies were Blamed, which keeps the limit from growing.
func (d WarmUpDay) BlocksGrowth() bool { return 20*d.Blamed > d.Delivered+d.Blamed }

// IsStopped reports whether at least 10 replies, and more than 20%, were Blamed during warm-up. The address then
// gets no more mail that day.
func (d WarmUpDay) IsStopped() bool {
	return !d.Warm && d.Blamed >= 10 && 5*d.Blamed > d.Delivered+d.Blamed
}

// State returns "warm", "stopped", "held" or "growing".
func (d WarmUpDay) State() string {
	switch {
	case d.Warm:
		return "warm"
	case d.IsStopped():
		return "stopped"
	case d.BlocksGrowth():
		return "held"
	}
	return "growing"
}

// merge returns the sum of two nodes' counters. If the dates differ, it returns the later WarmUpDay.
func (d WarmUpDay) merge(o WarmUpDay) WarmUpDay {
	switch {
	case o.Date < d.Date:
		return d
	case o.Date > d.Date:
		return o
	}
	return WarmUpDay{
		Date: d.Date, Limit: max(d.Limit, o.Limit), Warm: d.Warm || o.Warm,
		Assigned: d.Assigned + o.Assigned, Delivered: d.Delivered + o.Delivered, Blamed: d.Blamed + o.Blamed,
	}
}

// advanceTo returns the state on date, given that d is the latest known. The limit grows only after a day on
// which at least half of it was delivered, because unsent mail builds no reputation.
func (d WarmUpDay) advanceTo(date string, p WarmUpPlan) WarmUpDay {
	if d.Date < date {
		limit := d.Limit
		if !d.Warm && !d.BlocksGrowth() && 2*d.Delivered >= limit {
			limit = int(min(math.Ceil(float64(limit)*p.Growth), float64(p.Until)))
		}
		d = WarmUpDay{Date: date, Limit: limit}
	}
	d.Limit = max(d.Limit, p.FirstDay)
	d.Warm = d.Limit >= p.Until
	return d
}
