package api

// Alert is a firing alert.
type Alert struct {
	// Name is the Prometheus alert name, and Node the node that raised it.
	Name string `json:"name"`
	Node string `json:"node"`
	// Critical marks a critical alert.
	Critical bool `json:"urgent"`
	Since    Time `json:"since"`
	// Summary is the summary, Action the suggested action, and DocAnchor an anchor in docs/troubleshooting.md.
	Summary   string `json:"what"`
	Action    string `json:"do"`
	DocAnchor string `json:"see,omitempty"`
	// Subject names the node or destination that the alert is about, if any.
	Subject string `json:"subject,omitempty"`
	// Count is the number mentioned in Action, if any: the messages queued on the node.
	Count uint64 `json:"count,omitempty"`
}
