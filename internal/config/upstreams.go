package config

import (
	"cmp"
	"slices"
	"strconv"
)

// Upstream is an upstream: a set of a router's hosts with its own transport.
type Upstream struct {
	Hosts Hosts `yaml:"hosts"`
	// Transport and TLS default to the router's.
	Transport string `yaml:"transport"`
	TLS       string `yaml:"tls"`
	// Weight is the relative share of the mail among consecutive upstreams that have a weight.
	Weight int `yaml:"weight"`
}

// maxWeight keeps the sum of upstream weights from overflowing.
const maxWeight = 1_000_000

// UpstreamRouter returns a router that consists only of upstream i and the settings that it inherits from r.
func (r *Router) UpstreamRouter(i int) *Router {
	way := &r.WaysOut[i]
	return &Router{Hosts: way.Hosts, Transport: cmp.Or(way.Transport, r.Transport), TLS: cmp.Or(way.TLS, r.TLS), DANE: r.DANE}
}

// checkUpstreams validates each upstream as if it were a router with hosts.
func (c *checker) checkUpstreams(path string, r *Router) {
	for i, way := range r.WaysOut {
		at, one := path+".upstreams["+strconv.Itoa(i)+"]", r.UpstreamRouter(i)
		switch {
		case len(way.Hosts) == 0:
			c.faultAt(at, "the key \"hosts\" is missing", `for example: {hosts: ["smtp.isp.example:587"], transport: NAME}`)
		case slices.ContainsFunc(slices.Concat(way.Hosts...), HasExpression):
			c.faultAt(at+".hosts", "the hosts of an upstream cannot contain expressions", "define a separate router with an \"if\" condition for each case")
		default:
			c.checkRouterHosts(at, one)
		}
		if way.Transport != "" {
			c.checkRouterTransport(at, one)
		}
		if way.TLS != "" {
			c.checkRouterTLS(at, one)
		}
		if way.Weight < 0 || way.Weight > maxWeight {
			c.faultAt(at+".weight", "\"weight\" must be between 1 and "+strconv.Itoa(maxWeight), "remove it to try this upstream in list order")
		}
	}
}
