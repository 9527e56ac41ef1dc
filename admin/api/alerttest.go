package api

// AlertTestRequest requests a test notification. The call may take two minutes.
type AlertTestRequest struct {
	// Channel names one channel or the heartbeat; "" selects all.
	Channel string `json:"channel,omitempty"`
	// AllNodes makes every full node send one.
	AllNodes bool `json:"all_nodes,omitempty"`
}

// AlertTest is the response to "test alert".
type AlertTest struct {
	Results []AlertTestResult `json:"results"`
}

// AlertTestResult is the result of one node's attempt to notify one destination.
type AlertTestResult struct {
	Node string `json:"node"`
	// Channel is "" if the node tried none. Recipient is set for mail.
	Channel   string           `json:"channel,omitempty"`
	Recipient string           `json:"recipient,omitempty"`
	Outcome   AlertTestOutcome `json:"outcome"`
	Error     string           `json:"error,omitempty"`
}

// AlertTestOutcome says whether a destination accepted a test notification.
type AlertTestOutcome string

// The values of AlertTestOutcome. It is unknown if the node did not respond.
const (
	AlertTestSent    AlertTestOutcome = "sent"
	AlertTestFailed  AlertTestOutcome = "failed"
	AlertTestUnknown AlertTestOutcome = "unknown"
)
