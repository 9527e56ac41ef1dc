package api

// OmittedRecipient is a recipient that the client named in the transaction of a message, but that was not queued.
type OmittedRecipient struct {
	Address string `json:"address"`
	// State is rejected or discarded.
	State string `json:"state"`
	Rule  string `json:"rule,omitempty"`
	// Reply is the rejection. A discarded recipient has none.
	Reply string `json:"reply,omitempty"`
}
