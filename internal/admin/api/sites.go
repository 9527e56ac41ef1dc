package api

import (
	"context"
	"encoding/json"
)

// Sites is what is known of sites: by all nodes, and by the one asked.
type Sites struct {
	// Orders are what operators have ordered to wait, Lessons what was learnt
	// from servers' answers; all nodes know them.
	Orders  []Order  `json:"orders"`
	Lessons []Lesson `json:"lessons"`
	// Sites are those of the node asked that have mail or connections, or that
	// were asked for.
	Sites []Site `json:"sites"`
	// Reroutes are the domains whose mail goes to hosts that an operator has named.
	Reroutes []Reroute `json:"reroutes,omitempty"`
	// WarmUps say how far new addresses are; all nodes know them.
	WarmUps []WarmUp `json:"warm_ups,omitempty"`
}

// WarmUp is the latest day on which a new address had mail for a provider. The counts are of
// recipients, and of all nodes together.
type WarmUp struct {
	Address  string `json:"address"`
	Provider string `json:"provider"`
	Date     string `json:"date"`
	// State is growing, held (replies are worse), stopped (for the rest of the day) or warm.
	State string `json:"state"`
	// Assigned were given to the address, of Limit. Blamed were refused for our speed, reputation or mail.
	Limit     int `json:"limit"`
	Assigned  int `json:"assigned"`
	Delivered int `json:"delivered"`
	Blamed    int `json:"blamed"`
}

// Order has mail wait.
type Order struct {
	// Subject is site, sender, domain or login; Name which one.
	Subject string `json:"subject"`
	Name    string `json:"name"`
	By      string `json:"by"`
	Why     string `json:"why,omitempty"`
	At      Time   `json:"at"`
	Until   *Time  `json:"until,omitempty"`
}

// Reroute has the mail of a domain go to hosts, whatever the routers say. As a request without hosts it
// ends that.
type Reroute struct {
	Domain string   `json:"domain"`
	Hosts  []string `json:"hosts,omitempty"`
	By     string   `json:"by"`
	Why    string   `json:"why,omitempty"`
	At     *Time    `json:"at,omitempty"`
	Until  *Time    `json:"until,omitempty"`
}

// Lesson is what was learnt about a site: site, rule, pattern, reply, and one of
// suspend, connections and factor.
type Lesson struct {
	Lesson json.RawMessage `json:"lesson"`
	At     Time            `json:"at"`
	Until  *Time           `json:"until,omitempty"`
}

// Site is where mail goes, as one node knows it.
type Site struct {
	Key string `json:"key"`
	// Place is the key but for what its mail leaves from, where that is another.
	Place string   `json:"place,omitempty"`
	Hosts []string `json:"hosts"`
	// Provider is whose hosts they are, by the table of known sites.
	Provider string `json:"provider,omitempty"`
	// Limits are those of its rules as they are now, with what was learnt: "10 connections".
	Limits []string `json:"limits,omitempty"`
	// Connections are open or being opened, of Limit that it would get now.
	Connections int `json:"connections"`
	Limit       int `json:"limit"`
	// Waiting are jobs of this node that wait for a connection.
	Waiting int `json:"waiting"`
	// Rules name those that hold for it; Share is this node's part of their
	// rates, 0 to 1, absent where none is shared.
	Rules []string `json:"rules,omitempty"`
	Share *float64 `json:"share,omitempty"`
	// Suspended is until when it rests because its hosts refuse, and Why.
	Suspended *Time  `json:"suspended,omitempty"`
	Why       string `json:"why,omitempty"`
	// Failing is since when they do. It stays when the rest has ended, until a connection gets through.
	Failing *Time `json:"failing,omitempty"`
	// Ordered: its mail waits by an order or a lesson.
	Ordered bool `json:"ordered,omitempty"`
}

// SitesRequest asks for all sites, or those with a name: a key, a host's or a provider's.
type SitesRequest struct {
	Name string `json:"name,omitempty"`
}

// OrderRequest gives an order, or ends one.
type OrderRequest struct {
	Subject string `json:"subject"`
	Name    string `json:"name"`
	// End ends the order; for a site its lessons and its rest after failures too.
	End   bool   `json:"end,omitempty"`
	Until *Time  `json:"until,omitempty"`
	By    string `json:"by"`
	Why   string `json:"why,omitempty"`
}

// Sites asks what is known of sites.
func (c *Client) Sites(ctx context.Context, name string) (*Sites, error) {
	return call[Sites](ctx, c, "SiteList", &SitesRequest{Name: name})
}

// Order gives or ends an order, and says how many notes that changed, and how many sites
// of the node rested no more.
func (c *Client) Order(ctx context.Context, q OrderRequest) (int, error) {
	done, err := call[Done](ctx, c, "SiteOrder", &q)
	if err != nil {
		return 0, err
	}
	return done.Count, nil
}

// RerouteDomain gives such an order, or ends it.
func (c *Client) RerouteDomain(ctx context.Context, q Reroute) error {
	_, err := call[Done](ctx, c, "SiteReroute", &q)
	return err
}
