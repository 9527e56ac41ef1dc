package api

// WebLink is a login link for the web UI, valid for a few minutes.
type WebLink struct {
	URL string `json:"url"`
}
