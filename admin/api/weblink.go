package api

import "context"

// WebLink is a login link for the web UI, valid for a few minutes.
type WebLink struct {
	URL string `json:"url"`
}

// WebLink returns a login link for the web UI.
func (c *Client) WebLink(ctx context.Context) (*WebLink, error) {
	return call(ctx, c, ProcWebLink, &struct{}{})
}
