package config

import (
	"cmp"
	"slices"
	"strconv"
)

// Upstream is an upstream: a set of a router's hosts with its own transport.
type Upstream struct {
	Hosts     Hosts  `yaml:"hosts" type:"list of hosts" required:"true" show:"shown" preview:"evaluated" doc:"Hosts of this upstream, written like ~routers[].hosts~ but without expressions" hint:"for example: {hosts: [\"smtp.isp.example:587\"], transport: NAME}"`
	Transport string `yaml:"transport" type:"transport name" unset:"the router's ~transport~" show:"shown" preview:"evaluated" doc:"Transport used to deliver to this upstream"`
	TLS       string `yaml:"tls" choices:"off try require verify" unset:"the router's ~tls~" preview:"evaluated" doc:"TLS policy for this upstream, as in ~routers[].tls~"`
	Weight    int    `yaml:"weight" min:"1" max:"1000000" zero:"unset" preview:"evaluated" doc:"Relative share of the mail. Consecutive upstreams that have a weight are load-balanced instead of tried in order" hint:"remove it to try this upstream in list order"`
}

// UpstreamRouter returns a router that consists only of upstream i and the settings that it inherits from r.
func (r *Router) UpstreamRouter(i int) *Router {
	upstream := &r.Upstreams[i]
	return &Router{Hosts: upstream.Hosts, Transport: cmp.Or(upstream.Transport, r.Transport), TLS: cmp.Or(upstream.TLS, r.TLS), DANE: r.DANE}
}

// checkUpstreams validates each upstream as if it were a router with hosts.
func (c *checker) checkUpstreams(path string, r *Router) {
	for i, upstream := range r.Upstreams {
		at := path + ".upstreams[" + strconv.Itoa(i) + "]"
		upstreamRouter := r.UpstreamRouter(i)
		if slices.ContainsFunc(slices.Concat(upstream.Hosts...), HasExpression) {
			c.errorAt(at+".hosts", "the hosts of an upstream cannot contain expressions", "define a separate router with an \"if\" condition for each case")
		} else {
			c.checkRouterHosts(at, upstreamRouter)
		}
		if upstream.Transport != "" {
			c.checkRouterTransport(at, upstreamRouter)
		}
		if upstream.TLS != "" {
			c.checkRouterTLS(at, upstreamRouter)
		}
	}
}
