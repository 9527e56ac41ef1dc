package config

import (
	"cmp"
	"os"
	"strconv"
	"strings"

	"quorumta/config/strict"
	"quorumta/config/value"
)

// Router decides where mail goes, through one of Hosts, Upstreams, MX, Accept, Redirect and Copy.
type Router struct {
	Name              string          `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Name of the router, shown in events and traces"`
	If                string          `yaml:"if" type:"condition" unset:"always" preview:"evaluated" doc:"Selects the recipients that this router handles. Variables: ~client~, ~sender~, ~rcpt~, ~message~, ~header~"`
	Hosts             Hosts           `yaml:"hosts" type:"list of hosts" show:"result" preview:"evaluated" doc:"Next-hop hosts, tried in order. Hosts in a nested list have equal preference. Hosts can also come from a [lookup table](routing.md#next-hops-in-tables)"`
	MX                *value.MX       `yaml:"mx" preview:"evaluated" doc:"Delivers to the MX hosts of the recipient's domain. Write ~mx: {}~ for the defaults. See [MX records](routing.md#mx-records)"`
	Upstreams         []Upstream      `yaml:"upstreams" legacy:"ways_out" preview:"evaluated" doc:"Relays to use for failover or load balancing, each with its own transport and TLS policy. They are tried in order. See [Upstreams](routing.md#upstreams)"`
	Fallback          []string        `yaml:"fallback" type:"list of hosts" show:"result" preview:"evaluated" doc:"Fallback hosts, tried in order if no host from ~hosts~ or ~mx~ can be reached"`
	Accept            string          `yaml:"accept" type:"transport name" show:"shown" preview:"evaluated" doc:"Delivers with a transport that needs no next-hop host, such as Maildir, a pipe or an LMTP socket"`
	Redirect          *value.Redirect `yaml:"redirect" preview:"evaluated" doc:"Expands the recipient as an alias, using exactly one of ~files~, ~lookups~ and ~data~. See [Aliases and lists](routing.md#aliases-and-lists)"`
	Copy              string          `yaml:"copy" type:"expression" show:"result" preview:"evaluated" doc:"Returns addresses that receive a copy of the message. Routing then continues for the original recipient"`
	Journal           string          `yaml:"journal" type:"template" show:"result" preview:"evaluated" doc:"Archive addresses that receive a [journal report](policy.md#journaling) for mail that this router handles. If the router has no other action, routing continues"`
	Transport         string          `yaml:"transport" type:"transport name" default:"smtp" zero:"unset" show:"shown" preview:"evaluated" doc:"Transport used to deliver to the router's hosts"`
	TLS               string          `yaml:"tls" type:"keyword" choices:"off try require verify" unset:"~verify~ for named hosts if the transport has ~tls.ca~, otherwise ~try~" preview:"evaluated" doc:"Outbound TLS policy: ~off~, ~try~ (opportunistic), ~require~ (mandatory) or ~verify~ (mandatory, with a verified certificate). See [Outbound TLS](security.md#outbound-tls)"`
	DANE              string          `yaml:"dane" type:"keyword" choices:"off on require" default:"on" zero:"unset" doc:"DANE policy: ~off~, ~on~ (enforce TLSA records where they exist) or ~require~ (use only hosts that have usable TLSA records)"`
	MTASTS            string          `yaml:"mta_sts" choices:"on off" unset:"~on~ for ~mx~ routers" doc:"Whether the recipient domain's MTA-STS policy is enforced"`
	Trace             bool            `yaml:"trace" doc:"Adds a ~traceparent~ header so that the next hop can continue the OpenTelemetry trace. Use it only with trusted hosts. See [Tracing](routing.md#trace-propagation)"`
	Prefix            []string        `yaml:"prefix" show:"shown" preview:"evaluated" doc:"Restricts the router to local parts with one of these prefixes, such as ~owner-~. The router sees the address without the prefix"`
	PrefixOptional    bool            `yaml:"prefix_optional" preview:"evaluated" doc:"Makes the router also handle local parts that have none of the prefixes in ~prefix~"`
	Suffix            []string        `yaml:"suffix" show:"shown" preview:"evaluated" doc:"Restricts the router to local parts with one of these suffixes, such as ~+*~ (~*~ is a wildcard). The router sees the address without the suffix"`
	SuffixOptional    bool            `yaml:"suffix_optional" preview:"evaluated" doc:"Makes the router also handle local parts that have none of the suffixes in ~suffix~"`
	ErrorsTo          *string         `yaml:"errors_to" type:"expression" unset:"the original sender" show:"result" preview:"evaluated" doc:"Returns the envelope sender for outbound mail, which also receives bounces. An empty string selects the null sender"`
	HeadersAdd        []string        `yaml:"headers_add" type:"list of expressions" show:"hidden" preview:"evaluated" doc:"Headers to add on delivery. Each expression returns ~Name: value~, or an empty string to add nothing"`
	HeadersRemove     []string        `yaml:"headers_remove" type:"list of names" show:"shown" preview:"evaluated" doc:"Headers to remove on delivery. ~X-*~ matches every header with that prefix"`
	AddressData       string          `yaml:"address_data" type:"expression" show:"hidden" doc:"Returns a string that transports and later routers can read as ~rcpt.data~"`
	Unseen            bool            `yaml:"unseen" preview:"evaluated" doc:"Delivers a copy through this router and continues routing the recipient with the next one. Applies to ~hosts~, ~mx~ and ~accept~"`
	More              *bool           `yaml:"more" default:"true" zero:"unset" preview:"evaluated" doc:"If ~false~, a recipient that this router declines is bounced instead of being offered to later routers"`
	PassRouter        string          `yaml:"pass_router" type:"router name" unset:"the next router" show:"shown" doc:"Later router at which routing continues when this router's result is ~pass~"`
	RedirectRouter    string          `yaml:"redirect_router" type:"router name" unset:"the first router" show:"shown" preview:"evaluated" doc:"Router at which routing starts for addresses that result from this router's alias expansion"`
	IgnoreTargetHosts []string        `yaml:"ignore_target_hosts" type:"names from ~nets~" show:"shown" doc:"Networks that this router never connects to. Host addresses in them are ignored. See [Ignoring private addresses](routing.md#ignoring-private-addresses)"`
	HostFindFailed    string          `yaml:"host_find_failed" type:"keyword" choices:"fail defer pass decline" unset:"~fail~ for ~mx~, ~defer~ for ~hosts~" doc:"Action if no next-hop host is found in DNS: ~fail~ (bounce), ~defer~, ~pass~ (go to ~pass_router~) or ~decline~ (go to the next router)"`
	Self              string          `yaml:"self" type:"keyword" choices:"fail defer pass decline" unset:"~fail~ for ~mx~, ~defer~ for ~hosts~" doc:"Action if the only next hop is this relay itself: ~fail~ (bounce), ~defer~, ~pass~ (go to ~pass_router~) or ~decline~ (go to the next router)"`
	PassOnTimeout     bool            `yaml:"pass_on_timeout" doc:"Passes the recipient to the next router if DNS lookups time out. By default, the mail is deferred"`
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
	if len(c.file.Routers) == 0 && !c.file.Cluster.Witness {
		c.errorAt("routers", "no routers are defined, so no mail can be delivered",
			"add {name: internet, mx: {}} or {name: smarthost, hosts: [smtp.isp.example:587]}")
	}
	for i := range c.file.Routers {
		r := &c.file.Routers[i]
		path := "routers[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, r.Name, names)
		c.checkCondition(path+".if", r.If, RouterConditionGroups()...)
		c.checkRouterTLS(path, r)
		c.checkJournal(path+".journal", r.Journal, RouterVariableGroups()...)
		if n := r.countKinds(); n > 1 || (n == 0 && r.Journal == "") {
			c.errorAt(path, "a router requires exactly one of \"hosts\", \"mx\", \"upstreams\", \"accept\", \"redirect\" and \"copy\"",
				"for example: hosts: [mail1.example:25], or mx: {}")
		}
		c.checkRouterTransport(path, r)
		c.checkRouterHosts(path, r)
		c.checkUpstreams(path, r)
		c.checkRedirect(path, r)
		c.checkHandling(path, r)
		c.checkRouterReferences(path, i, r)
	}
	c.checkApplicationRouting()
}

// checkRouterHosts validates a router's hosts and its host lookup settings.
func (c *checker) checkRouterHosts(path string, r *Router) {
	if len(r.Fallback) > 0 && len(r.Hosts) == 0 && r.MX == nil {
		c.errorAt(path+".fallback", "\"fallback\" applies only to routers with \"hosts\" or \"mx\"", "")
	}
	for j, group := range append(r.Hosts[:len(r.Hosts):len(r.Hosts)], r.Fallback) {
		at := path + ".hosts[" + strconv.Itoa(j) + "]"
		// The last group is r.Fallback.
		if j == len(r.Hosts) {
			at = path + ".fallback"
		}
		for _, h := range group {
			if HasExpression(h) {
				c.checkTemplate(at, h, RouterVariableGroups()...)
				continue
			}
			name := h
			if n := len(h) - len("/mx"); n > 0 && strings.EqualFold(h[n:], "/mx") {
				name = h[:n]
			}
			if strings.ContainsAny(h, "“”„‘’") {
				c.errorAt(at, strconv.Quote(h)+" is not a valid host", `replace the typographic quotes with plain ones (")`)
			} else if err := value.CheckHost(name); err != nil {
				c.errorAt(at, strconv.Quote(h)+" is not a valid host", cmp.Or(hostListHint(h), err.Error()))
			}
		}
	}
	if hasLookupSettings := len(r.IgnoreTargetHosts) > 0 || r.HostFindFailed != "" || r.Self != "" ||
		r.PassOnTimeout; hasLookupSettings && r.MX == nil && len(r.Hosts)+len(r.Upstreams) == 0 {
		c.errorAt(path, "this router has host lookup settings, but no \"hosts\", \"mx\" or \"upstreams\"",
			"remove \"ignore_target_hosts\", \"host_find_failed\", \"self\" and \"pass_on_timeout\"")
	}
	c.checkReferences(path+".ignore_target_hosts", "net", r.IgnoreTargetHosts, func(n string) bool { return c.file.Nets[n] != nil })
	if r.MX == nil {
		return
	}
	listExists := func(n string) bool { return c.file.Lists[n] != nil }
	c.checkReferences(path+".mx.mx_domains", "list", r.MX.MXDomains, listExists)
	c.checkReferences(path+".mx.mx_fail_domains", "list", r.MX.MXFailDomains, listExists)
	c.checkReferences(path+".mx.fail_defer_domains", "list", r.MX.FailDeferDomains, listExists)
	if s := r.MX.CheckSRV; s != "" && !value.IsHostName(s) {
		c.errorAt(path+".mx.check_srv", strconv.Quote(s)+" is not a valid SRV service name", "for example: check_srv: smtp")
	}
}

// hostListHint returns advice if text is a list of hosts in Exim's syntax, and otherwise "".
func hostListHint(text string) string {
	var hosts []string
	for item := range strings.SplitSeq(strings.ReplaceAll(text, "::", "\x00"), ":") { // Exim doubles the colon before a port
		host := strings.ReplaceAll(strings.TrimSpace(item), "\x00", ":")
		if !strings.Contains(host, ".") || value.CheckHost(host) != nil {
			return ""
		}
		hosts = append(hosts, strconv.Quote(host))
	}
	if len(hosts) < 2 {
		return ""
	}
	return "separate hosts with commas instead of colons, as in [" + strings.Join(hosts, ", ") + "]"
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
	redirect := r.Redirect
	if redirect == nil {
		return
	}
	path += ".redirect"
	kindCount := 0
	for _, isSet := range []bool{len(redirect.Files) > 0, len(redirect.Lookups) > 0, redirect.Data != ""} {
		if isSet {
			kindCount++
		}
	}
	if kindCount != 1 {
		c.errorAt(path, "\"redirect\" requires exactly one of \"files\", \"lookups\" and \"data\"", "for example: files: [aliases]")
	}
	c.checkReferences(path+".lookups", "lookup", redirect.Lookups, c.file.hasLookup)
	for j, file := range redirect.Files {
		if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
			c.errorAt(path+".files["+strconv.Itoa(j)+"]", "cannot read "+file, strict.PathHint(err))
		}
	}
	if redirect.Data != "" {
		c.checkRouterExpression(path+".data", redirect.Data)
	}
	if redirect.Key != "" {
		c.checkRouterExpression(path+".key", redirect.Key)
		if redirect.Data != "" {
			c.errorAt(path+".key", "\"key\" cannot be combined with \"data\"",
				"remove \"key\", which applies only to redirects that use \"files\" or \"lookups\"")
		}
	}
	if d := redirect.QualifyDomain; d != "" && !value.IsHostName(d) {
		c.errorAt(path+".qualify_domain", strconv.Quote(d)+" is not a valid domain", "")
	}
	for key, name := range map[string]string{"pipe_transport": redirect.PipeTransport, "file_transport": redirect.FileTransport} {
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
		c.errorAt(path+".unseen", "\"unseen\" cannot be combined with \"redirect\" or \"copy\"",
			"to send a copy to other addresses and continue routing, use \"copy\" without \"unseen\"")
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
				c.errorAt(path+"."+key+"["+strconv.Itoa(j)+"]", strconv.Quote(a)+" is not a valid "+key,
					"use a string such as owner- or -request; a * wildcard is allowed only at the start of a prefix or the end of a suffix")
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
