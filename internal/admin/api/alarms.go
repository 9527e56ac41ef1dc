package api

// Alarm is a firing alert.
type Alarm struct {
	// Name is the Prometheus alert name, and Node the node that raised it.
	Name string `json:"name"`
	Node string `json:"node"`
	// Urgent marks a critical alert.
	Urgent bool `json:"urgent"`
	Since  Time `json:"since"`
	// What is the summary, Do the suggested action, and See an anchor in docs/troubleshooting.md.
	What string `json:"what"`
	Do   string `json:"do"`
	See  string `json:"see,omitempty"`
	// Subject names the node or destination that the alert is about, if any.
	Subject string `json:"subject,omitempty"`
	// Count is the number mentioned in Do, if any: the messages queued on the node.
	Count uint64 `json:"count,omitempty"`
}
