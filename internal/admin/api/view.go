package api

import "context"

// ViewLink is a login link for the web UI, valid for a few minutes.
type ViewLink struct {
	URL string `json:"url"`
}

// View returns a login link for the web UI.
func (c *Client) View(ctx context.Context) (*ViewLink, error) {
	return call[ViewLink](ctx, c, "ViewLink", &struct{}{})
}
