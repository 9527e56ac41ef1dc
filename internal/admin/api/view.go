package api

import "context"

// ViewLink lets its reader into the view, for some minutes.
type ViewLink struct {
	URL string `json:"url"`
}

// View asks for a link into the view.
func (c *Client) View(ctx context.Context) (*ViewLink, error) {
	return call[ViewLink](ctx, c, "ViewLink", &struct{}{})
}
