package api

// Alarm is something that needs somebody.
type Alarm struct {
	// Name is that of the rule for Prometheus, Node who raises it.
	Name string `json:"name"`
	Node string `json:"node"`
	// Urgent: it cannot wait until the morning.
	Urgent bool `json:"urgent"`
	Since  Time `json:"since"`
	// What is the summary, Do the suggested action, and See an anchor in docs/troubleshooting.md.
	What string `json:"what"`
	Do   string `json:"do"`
	See  string `json:"see,omitempty"`
	// Count is the number in Do, where it has one: how many messages wait at the node.
	Count uint64 `json:"count,omitempty"`
}
