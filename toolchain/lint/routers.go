package lint

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"quorumta/config"
	"quorumta/config/value"
	"quorumta/internal/netutil"
)

// routerHop is a router that connects to hosts, or one of its upstreams.
type routerHop struct {
	router *config.Router
	// path is the key path of the router or the upstream.
	path           string
	transport, tls string
	// hosts holds the entries of "hosts", followed by the fallback hosts.
	hosts []string
}

// listHops returns the hops of all routers, in order.
func listHops(f *config.File) (hops []routerHop) {
	hasCA := map[string]bool{}
	for _, t := range f.Transports {
		hasCA[t.Name] = t.SMTP != nil && t.SMTP.TLS.CA != ""
	}
	add := func(r *config.Router, path string, settings *config.Router) {
		hosts := append(slices.Concat(settings.Hosts...), settings.Fallback...)
		transport := cmp.Or(settings.Transport, "smtp")
		unsetTLS := "try"
		isNamed := func(host string) bool { return !strings.HasSuffix(strings.ToLower(host), "/mx") }
		if hasCA[transport] && slices.ContainsFunc(hosts, isNamed) {
			unsetTLS = "verify"
		}
		hops = append(hops, routerHop{r, path, transport, cmp.Or(settings.TLS, unsetTLS), hosts})
	}
	for i := range f.Routers {
		r := &f.Routers[i]
		if r.MX != nil || len(r.Hosts) > 0 {
			add(r, entryPath("routers", i), r)
		}
		for k := range r.Upstreams {
			add(r, entryPath(entryPath("routers", i)+".upstreams", k), r.UpstreamRouter(k))
		}
	}
	return hops
}

// isComputed reports whether an expression can choose the hop's hosts, and with them its transport.
func (h routerHop) isComputed() bool { return slices.ContainsFunc(h.hosts, config.HasExpression) }

// connectsToHosts reports whether r delivers to hosts.
func connectsToHosts(r *config.Router) bool { return r.MX != nil || len(r.Hosts)+len(r.Upstreams) > 0 }

// deliversMail reports whether r hands recipients to a transport.
func deliversMail(r *config.Router) bool { return connectsToHosts(r) || r.Accept != "" }

// mayPass reports whether the result of r can be "pass".
func mayPass(r *config.Router) bool {
	return r.PassOnTimeout || r.HostFindFailed == "pass" || r.Self == "pass"
}

// mayDecline reports whether a router that delivers can decline a recipient that matches its condition.
func mayDecline(r *config.Router) bool {
	onlyComputed := len(r.Hosts) > 0 && allSatisfy(slices.Concat(r.Hosts...), config.HasExpression)
	return onlyComputed || r.HostFindFailed == "decline" || r.Self == "decline" || (r.MX != nil && r.MX.CheckSecondaryMX)
}

// checkRouters checks the settings of each router.
func (c *settingChecker) checkRouters() {
	for i := range c.Routers {
		r := &c.Routers[i]
		path := entryPath("routers", i)
		if c.analyze(r.If).IsFalse() {
			continue
		}
		if !connectsToHosts(r) {
			reason := "in router " + r.Name + ", which connects to no host; set it on the router that delivers this mail"
			c.warnIgnored(path, reason, settingKey{"transport", r.Transport != ""}, settingKey{"trace", r.Trace})
			c.reportIgnored(requiresTLS(r), path, reason, settingKey{"tls", r.TLS != ""}, settingKey{"dane", r.DANE != ""})
		}
		if !deliversMail(r) && r.Redirect == nil && r.Copy == "" {
			reason := "in router " + r.Name + ", which only journals; set it on the router that delivers this mail"
			c.warnIgnored(path, reason, settingKey{"errors_to", r.ErrorsTo != nil},
				settingKey{"headers_add", len(r.HeadersAdd) > 0}, settingKey{"address_data", r.AddressData != ""})
			c.reportIgnored(true, path, reason, settingKey{"headers_remove", len(r.HeadersRemove) > 0})
		}
		if !mayPass(r) {
			c.warnIgnored(path, "in router "+r.Name+`, which never passes; add "host_find_failed: pass" or "pass_on_timeout: true", `+
				`or use "fallback" or "upstreams" for hosts that are down`, settingKey{"pass_router", r.PassRouter != ""})
		}
		if r.Redirect == nil && r.Copy == "" && !r.Unseen {
			c.warnIgnored(path, "in router "+r.Name+`, which expands no addresses; set it on a router with "redirect" or "copy"`,
				settingKey{"redirect_router", r.RedirectRouter != ""})
		}
		if i == len(c.Routers)-1 {
			c.checkLastRouter(path, r)
		}
	}
	for _, h := range c.hops {
		if !c.analyze(h.router.If).IsFalse() {
			c.checkIgnoredHosts(h)
			c.checkDANE(h)
		}
	}
}

// checkLastRouter warns if the last router leaves recipients to a later one.
func (c *settingChecker) checkLastRouter(path string, r *config.Router) {
	for _, k := range []settingKey{{"unseen", r.Unseen}, {"copy", r.Copy != ""}} {
		if k.isSet && r.RedirectRouter == "" {
			c.addDefect(path+"."+k.name, "router %s is the last one, so after the copy no router delivers the original, and it bounces; "+
				"add a router below it that delivers this mail", r.Name)
		}
	}
	if r.PassOnTimeout {
		c.addDefect(path+".pass_on_timeout", `router %s is the last one, so "pass_on_timeout" bounces mail whenever DNS times out; `+
			"remove it to defer such mail, or add a router below it", r.Name)
	}
}

// checkIgnoredHosts warns about IP addresses of a hop that its router never connects to.
func (c *settingChecker) checkIgnoredHosts(h routerHop) {
	for _, host := range h.hosts {
		addr, err := netip.ParseAddr(netutil.ParseHost(host).Name)
		if err != nil {
			continue
		}
		contains := func(p value.Prefix) bool { return netip.Prefix(p).Contains(addr) }
		for _, net := range h.router.IgnoreTargetHosts {
			if slices.ContainsFunc(c.Nets[net].List, contains) {
				c.addFinding(true, h.path, host, "router %s never connects to %s, because its ignore_target_hosts includes nets.%s; "+
					"name a net there that leaves out this address", h.router.Name, host, net)
				break
			}
		}
	}
}

// checkDANE warns if a hop asks for DANE, but can never find TLSA records.
func (c *settingChecker) checkDANE(h routerHop) {
	if (h.router.DANE != "on" && h.router.DANE != "require") || h.tls == "off" {
		return
	}
	effect := "has no effect"
	if h.router.DANE == "require" {
		effect = "defers all mail"
	}
	switch {
	case h.router.MX == nil && allSatisfy(h.hosts, isIPAddress):
		c.addFinding(h.router.DANE == "require",
			h.path, h.router.DANE, `"dane: %s" %s in router %s, because an IP address has no TLSA records; name the host, or use "tls: verify" instead`,
			h.router.DANE, effect, h.router.Name)
	case !c.mayTrustDNSSEC():
		c.addFinding(h.router.DANE == "require",
			h.path, h.router.DANE, `"dane: %s" %s in router %s, because no resolver is trusted for DNSSEC; put a validating resolver on a loopback address `+
				`in dns.servers, or set "dns.trust_ad: true" if the path to yours is secure`, h.router.DANE, effect, h.router.Name)
	}
}

// isIPAddress reports whether an entry of a list of hosts is an IP address.
func isIPAddress(host string) bool {
	_, err := netip.ParseAddr(netutil.ParseHost(host).Name)
	return err == nil
}

// mayTrustDNSSEC reports whether any DNS answer can count as validated.
func (c *settingChecker) mayTrustDNSSEC() bool {
	for _, zone := range c.DNS.Zones {
		if zone.Secure {
			return true
		}
	}
	if c.DNS.TrustAD != nil {
		return *c.DNS.TrustAD
	}
	return len(c.DNS.Servers) == 0 || slices.ContainsFunc(c.DNS.Servers, func(text string) bool {
		server, err := config.ParseDNSServer(text)
		return err != nil || server.Addr().Unmap().IsLoopback()
	})
}
