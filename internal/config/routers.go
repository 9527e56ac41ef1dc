package config

import (
	"os"
	"strconv"
	"strings"

	"quorumta/internal/config/value"
)

// Router decides where mail goes, through one of Hosts, Upstreams, MX, Accept, Redirect and Copy.
type Router struct {
	Name  string `yaml:"name"`
	If    string `yaml:"if"`
	Hosts Hosts  `yaml:"hosts"`
	MX    *MX    `yaml:"mx"`
	// Upstreams are the upstreams, in order. Each can have its own transport.
	Upstreams []Upstream `yaml:"upstreams"`
	// Fallback hosts are tried in order if no host from Hosts or MX can be reached.
	Fallback []string `yaml:"fallback"`
	// Accept names a transport that needs no hosts.
	Accept string `yaml:"accept"`
	// Redirect expands the recipient as an alias.
	Redirect *Redirect `yaml:"redirect"`
	// Copy is an expression for addresses that receive a copy. Routing then continues.
	Copy string `yaml:"copy"`
	// Journal is a template for the archive addresses that receive a journal report. It may be the router's
	// only action.
	Journal string `yaml:"journal"`
	// Transport names the transport for the router's hosts; "" means smtp.
	Transport string `yaml:"transport"`
	// TLS is off, try, require or verify; "" means try.
	TLS string `yaml:"tls"`
	// DANE is off, on or require; "" means on. MTASTS is off or on; "" means on
	// for mx.
	DANE   string `yaml:"dane"`
	MTASTS string `yaml:"mta_sts"`
	// Trace passes the trace context to the next hop, which must be trusted.
	Trace bool `yaml:"trace"`
	// Prefix and Suffix restrict the router to local parts with one of these affixes.
	Prefix         []string `yaml:"prefix"`
	PrefixOptional bool     `yaml:"prefix_optional"`
	Suffix         []string `yaml:"suffix"`
	SuffixOptional bool     `yaml:"suffix_optional"`
	// ErrorsTo, HeadersAdd and AddressData are expressions. ErrorsTo returns the envelope sender, or "" for
	// the null sender.
	ErrorsTo      *string  `yaml:"errors_to"`
	HeadersAdd    []string `yaml:"headers_add"`
	HeadersRemove []string `yaml:"headers_remove"`
	AddressData   string   `yaml:"address_data"`
	// Unseen continues routing the recipient after this router delivers a copy.
	Unseen bool `yaml:"unseen"`
	// More, if false, bounces a recipient that this router declines instead of trying later routers.
	More *bool `yaml:"more"`
	// PassRouter and RedirectRouter name other routers.
	PassRouter     string `yaml:"pass_router"`
	RedirectRouter string `yaml:"redirect_router"`
	// IgnoreTargetHosts are names of nets.
	IgnoreTargetHosts []string `yaml:"ignore_target_hosts"`
	// HostFindFailed and Self are fail, defer, pass or decline.
	HostFindFailed string `yaml:"host_find_failed"`
	Self           string `yaml:"self"`
	PassOnTimeout  bool   `yaml:"pass_on_timeout"`
}

// MX and Redirect hold the settings of two kinds of router.
type (
	MX       = value.MX
	Redirect = value.Redirect
)

// resolvePaths makes the paths of the router's alias files absolute, relative to dir.
func (r *Router) resolvePaths(dir string) {
	if r.Redirect == nil {
		return
	}
	for i := range r.Redirect.Files {
		r.Redirect.Files[i] = absolute(dir, r.Redirect.Files[i])
	}
}

// HasExpression reports whether a host of a router is a template, evaluated for each
// recipient.
func HasExpression(host string) bool { return strings.Contains(host, "${") }

// countKinds returns how many of the mutually exclusive routing keys are set.
func (r *Router) countKinds() int {
	n := 0
	for _, is := range []bool{len(r.Hosts) > 0, len(r.Upstreams) > 0, r.MX != nil, r.Accept != "", r.Redirect != nil, r.Copy != ""} {
		if is {
			n++
		}
	}
	return n
}

// checkRouters validates the routers section.
func (c *checker) checkRouters() {
	names := map[string]bool{}
	if len(c.file.Routers) == 0 {
		c.errorAt("routers", "no routers are defined, so no mail can be delivered", "add {name: internet, mx: {}} or {name: smarthost, hosts: [smtp.isp.example:587]}")
	}
	for i := range c.file.Routers {
		r, path := &c.file.Routers[i], "routers["+strconv.Itoa(i)+"]"
		c.checkUniqueName(path, r.Name, names)
		c.checkCondition(path+".if", r.If, RouterConditions()...)
		c.checkRouterTLS(path, r)
		c.checkJournal(path+".journal", r.Journal, RouterFacts()...)
		if n := r.countKinds(); n > 1 || n == 0 && r.Journal == "" {
			c.errorAt(path, "a router requires exactly one of \"hosts\", \"mx\", \"upstreams\", \"accept\", \"redirect\" and \"copy\"", "for example: hosts: [mail1.example:25], or mx: {}")
		}
		c.checkRouterTransport(path, r)
		c.checkRouterHosts(path, r)
		c.checkUpstreams(path, r)
		c.checkRedirect(path, r)
		c.checkHandling(path, r)
		c.checkRouterReferences(path, i, r)
	}
}

// checkRouterHosts validates a router's hosts and its host lookup settings.
func (c *checker) checkRouterHosts(path string, r *Router) {
	if len(r.Fallback) > 0 && len(r.Hosts) == 0 && r.MX == nil {
		c.errorAt(path+".fallback", "\"fallback\" applies only to routers with \"hosts\" or \"mx\"", "")
	}
	for j, group := range append(r.Hosts[:len(r.Hosts):len(r.Hosts)], r.Fallback) {
		at := path + ".hosts[" + strconv.Itoa(j) + "]"
		if j == len(r.Hosts) {
			at = path + ".fallback"
		}
		for _, h := range group {
			if HasExpression(h) {
				c.checkTemplate(at, h, RouterFacts()...)
				continue
			}
			name := h
			if n := len(h) - len("/mx"); n > 0 && strings.EqualFold(h[n:], "/mx") {
				name = h[:n]
			}
			if err := value.CheckHost(name); err != nil {
				c.errorAt(at, strconv.Quote(h)+" is not a valid host", err.Error())
			}
		}
	}
	c.checkChoice(path+".host_find_failed", r.HostFindFailed, "", "fail", "defer", "pass", "decline")
	c.checkChoice(path+".self", r.Self, "", "fail", "defer", "pass", "decline")
	if found := len(r.IgnoreTargetHosts) > 0 || r.HostFindFailed != "" || r.Self != "" || r.PassOnTimeout; found && r.MX == nil && len(r.Hosts)+len(r.Upstreams) == 0 {
		c.errorAt(path, "this router has host lookup settings, but no \"hosts\", \"mx\" or \"upstreams\"", "remove \"ignore_target_hosts\", \"host_find_failed\", \"self\" and \"pass_on_timeout\"")
	}
	c.checkReferences(path+".ignore_target_hosts", "net", r.IgnoreTargetHosts, func(n string) bool { return c.file.Nets[n] != nil })
	if r.MX == nil {
		return
	}
	list := func(n string) bool { return c.file.Lists[n] != nil }
	c.checkReferences(path+".mx.mx_domains", "list", r.MX.MXDomains, list)
	c.checkReferences(path+".mx.mx_fail_domains", "list", r.MX.MXFailDomains, list)
	c.checkReferences(path+".mx.fail_defer_domains", "list", r.MX.FailDeferDomains, list)
	if s := r.MX.CheckSRV; s != "" && !value.IsHostName(s) {
		c.errorAt(path+".mx.check_srv", strconv.Quote(s)+" is not a valid SRV service name", "for example: check_srv: smtp")
	}
}

// checkReferences records an error for each name of a net, list or lookup that is not defined.
func (c *checker) checkReferences(path, message string, names []string, known func(string) bool) {
	for j, name := range names {
		if !known(name) {
			c.errorAt(path+"["+strconv.Itoa(j)+"]", "unknown "+message+" "+name, "use a name defined under "+message+"s")
		}
	}
}

// checkRedirect validates a router's redirect and copy keys.
func (c *checker) checkRedirect(path string, r *Router) {
	if r.Copy != "" {
		c.checkRouterExpression(path+".copy", r.Copy)
	}
	x := r.Redirect
	if x == nil {
		return
	}
	path += ".redirect"
	kinds := 0
	for _, is := range []bool{len(x.Files) > 0, len(x.Lookups) > 0, x.Data != ""} {
		if is {
			kinds++
		}
	}
	if kinds != 1 {
		c.errorAt(path, "\"redirect\" requires exactly one of \"files\", \"lookups\" and \"data\"", "for example: files: [/etc/aliases]")
	}
	c.checkReferences(path+".lookups", "lookup", x.Lookups, c.file.hasLookup)
	for j, file := range x.Files {
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
			c.errorAt(path+".files["+strconv.Itoa(j)+"]", "cannot read "+file, "check that the path exists (relative paths start at the main configuration file's directory)")
		}
	}
	if x.Data != "" {
		c.checkRouterExpression(path+".data", x.Data)
	}
	if x.Key != "" {
		c.checkRouterExpression(path+".key", x.Key)
		if x.Data != "" {
			c.errorAt(path+".key", "\"key\" cannot be combined with \"data\"", "remove \"key\", which applies only to redirects that use \"files\" or \"lookups\"")
		}
	}
	if d := x.QualifyDomain; d != "" && !value.IsHostName(d) {
		c.errorAt(path+".qualify_domain", strconv.Quote(d)+" is not a valid domain", "")
	}
	for key, name := range map[string]string{"pipe_transport": x.PipeTransport, "file_transport": x.FileTransport} {
		if name == "" {
			continue
		}
		if t, ok := c.file.findTransport(name); !ok {
			c.reportUnknownTransport(path+"."+key, name)
		} else if t.NeedsHosts() {
			c.errorAt(path+"."+key, "transport "+name+" requires next-hop hosts and cannot be used as "+key, "")
		}
	}
}

// checkHandling validates a router's per-recipient settings: unseen, errors_to, headers, address_data,
// prefixes and suffixes.
func (c *checker) checkHandling(path string, r *Router) {
	if r.Unseen && (r.Redirect != nil || r.Copy != "") {
		c.errorAt(path+".unseen", "\"unseen\" cannot be combined with \"redirect\" or \"copy\"", "to send a copy to other addresses and continue routing, use \"copy\" without \"unseen\"")
	}
	if r.ErrorsTo != nil {
		c.checkRouterExpression(path+".errors_to", *r.ErrorsTo)
	}
	for j, field := range r.HeadersAdd {
		c.checkRouterExpression(path+".headers_add["+strconv.Itoa(j)+"]", field)
	}
	c.checkRemovedHeaders(path+".headers_remove", r.HeadersRemove)
	if r.AddressData != "" {
		c.checkRouterExpression(path+".address_data", r.AddressData)
	}
	for key, affixes := range map[string][]string{"prefix": r.Prefix, "suffix": r.Suffix} {
		for j, a := range affixes {
			text := strings.TrimSuffix(a, "*")
			if key == "prefix" {
				text = strings.TrimPrefix(a, "*")
			}
			if text == "" || strings.Contains(text, "*") {
				c.errorAt(path+"."+key+"["+strconv.Itoa(j)+"]", strconv.Quote(a)+" is not a valid "+key, "use a string such as owner- or -request; a * wildcard is allowed only at the start of a prefix or the end of a suffix")
			}
		}
	}
	for key, missing := range map[string]bool{"prefix": r.PrefixOptional && len(r.Prefix) == 0, "suffix": r.SuffixOptional && len(r.Suffix) == 0} {
		if missing {
			c.errorAt(path+"."+key+"_optional", strconv.Quote(key+"_optional")+" requires "+strconv.Quote(key), "")
		}
	}
}

// checkRouterReferences verifies that pass_router names a later router and that redirect_router names any
// router.
func (c *checker) checkRouterReferences(path string, i int, r *Router) {
	after := func(from int, name string) bool {
		for _, other := range c.file.Routers[from:] {
			if other.Name == name {
				return true
			}
		}
		return false
	}
	if r.PassRouter != "" && !after(i+1, r.PassRouter) {
		c.errorAt(path+".pass_router", "pass_router must name a later router, but no later router is named "+r.PassRouter, "")
	}
	if r.RedirectRouter != "" && !after(0, r.RedirectRouter) {
		c.errorAt(path+".redirect_router", "unknown router "+r.RedirectRouter, "")
	}
}
