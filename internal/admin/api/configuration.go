package api

import "context"

// Configuration is what a member says of the part of its configuration that all share.
type Configuration struct {
	// Digest is the same for nodes that run the same, and Number that of the pushed
	// configuration which it is; 0 where it is none of those that are kept.
	Digest string `json:"digest"`
	Number uint64 `json:"number,omitempty"`
	// Unread: the node's file says something else than what it runs, and was not reloaded.
	Unread bool `json:"unread,omitempty"`
	// Restart are keys whose change takes effect with a restart.
	Restart []string `json:"restart,omitempty"`
	// Error is why the node does not run the newest one that was pushed.
	Error string `json:"error,omitempty"`
}

// Pushed is a configuration that the cluster keeps.
type Pushed struct {
	Number uint64 `json:"number"`
	Digest string `json:"digest"`
	By     string `json:"by"`
	At     Time   `json:"at"`
}

// PushRequest asks that all members run a configuration: the Text, or the one that was pushed
// with that Number.
type PushRequest struct {
	Text   string `json:"text,omitempty"`
	Number uint64 `json:"number,omitempty"`
	// Check: it is read over, and nothing more.
	Check bool `json:"check,omitempty"`
	// Force: even if all mail would be refused.
	Force bool   `json:"force,omitempty"`
	By    string `json:"by,omitempty"`
	// ConfirmSeconds, unless 0, has the push take itself back where it is not confirmed in that time, and at
	// once where more mail is refused or deferred than the last hour's foretells.
	ConfirmSeconds int64 `json:"confirm_seconds,omitempty"`
}

// Unconfirmed is a push that waits to be confirmed, or that was taken back.
type Unconfirmed struct {
	Number uint64 `json:"number"`
	// Until is by when it has to be confirmed. Beyond Most it is taken back before.
	Until Time   `json:"until"`
	Most  Shares `json:"most"`
	// TakenBack says why it was; "" while it waits.
	TakenBack string `json:"taken_back,omitempty"`
}

// ConfirmRequest asks that the push stay which waits for that or, with Back, that it be taken back.
type ConfirmRequest struct {
	// Number, unless 0, is the one that is meant.
	Number uint64 `json:"number,omitempty"`
	Back   bool   `json:"back,omitempty"`
	By     string `json:"by,omitempty"`
}

// Confirm has a push stay, or takes it back.
func (c *Client) Confirm(ctx context.Context, q ConfirmRequest) (*Unconfirmed, error) {
	return call[Unconfirmed](ctx, c, "ConfigurationConfirm", &q)
}

// Redacted is the request as the log may have it: there are secrets in a configuration.
func (q PushRequest) Redacted() any {
	q.Text = ""
	return q
}

// PushAnswer says what the members have made of it.
type PushAnswer struct {
	// Pushed is of number 0 where nothing was changed, for a member found mistakes.
	Pushed Pushed `json:"pushed,omitzero"`
	// Nodes are the members, by name.
	Nodes []PushedNode `json:"nodes"`
	// Unconfirmed is set where the push is to be confirmed.
	Unconfirmed *Unconfirmed `json:"unconfirmed,omitempty"`
}

// PushedNode is a member that was asked to run a configuration.
type PushedNode struct {
	Name string `json:"name"`
	// Runs: it runs the configuration. Away: it did not answer, and takes it when it is back.
	Runs bool `json:"runs,omitempty"`
	Away bool `json:"away,omitempty"`
	// Said is what the command check says there, a line each. A place in the text stands as
	// pushed:LINE:COLUMN. With Wrong nothing was pushed.
	Said  []string `json:"said,omitempty"`
	Wrong bool     `json:"wrong,omitempty"`
	// Stops says why all mail would stop with the configuration. Without Force nothing was pushed then.
	Stops string `json:"stops,omitempty"`
	Error string `json:"error,omitempty"`
}

// ShowConfigurationRequest asks for a configuration that was pushed; 0: the newest or, where
// there is none, that of the asked node.
type ShowConfigurationRequest struct {
	Number uint64 `json:"number,omitempty"`
}

// ShownConfiguration is a configuration without its secrets.
type ShownConfiguration struct {
	Pushed Pushed `json:"pushed,omitzero"`
	Text   string `json:"text"`
}

// Push has all members run a configuration.
func (c *Client) Push(ctx context.Context, q PushRequest) (*PushAnswer, error) {
	return call[PushAnswer](ctx, c, "ConfigurationPush", &q)
}

// ShowConfiguration asks for a configuration that was pushed.
func (c *Client) ShowConfiguration(ctx context.Context, number uint64) (*ShownConfiguration, error) {
	return call[ShownConfiguration](ctx, c, "ConfigurationShow", &ShowConfigurationRequest{number})
}
