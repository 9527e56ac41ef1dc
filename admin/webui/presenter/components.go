package presenter

// Tile is a named thing with its state, such as a node or a next hop.
type Tile struct {
	Name  Line
	State State
	// Notes are short lines below the name.
	Notes []Line
}

// Meter shows how much of a limit is in use.
type Meter struct {
	Label       string
	Used, Limit uint64
	// Text gives the same numbers in words, such as "40 of 100 recipients".
	Text Line
}

// nearLimit is the share of a limit above which a meter warns.
const nearLimit = 0.8

// State returns the warning that the meter shows, or "" if it is well below its limit.
func (m Meter) State() State {
	switch {
	case m.Used >= m.Limit:
		return "Used up/failed"
	case float64(m.Used) >= nearLimit*float64(m.Limit):
		return "Nearly used up/deferred"
	}
	return ""
}
