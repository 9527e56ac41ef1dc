package config

import (
	"strconv"
	"strings"

	"quorumta/config/value"
	"quorumta/mail"
)

// maxSandboxExceptions limits the domains in sandbox.except, which are stored with every message.
const maxSandboxExceptions = 200

// FirstSandbox returns the name of the first application that has a sandbox, or "".
func (f *File) FirstSandbox() string {
	for i := range f.Applications {
		if f.Applications[i].Sandbox != nil {
			return f.Applications[i].Name
		}
	}
	return ""
}

// checkApplicationRouting validates the router and the sandbox of each application.
func (c *checker) checkApplicationRouting() {
	routers := map[string]*Router{}
	for i := range c.file.Routers {
		routers[c.file.Routers[i].Name] = &c.file.Routers[i]
	}
	for i := range c.file.Applications {
		a := &c.file.Applications[i]
		path := "applications[" + strconv.Itoa(i) + "]"
		r := routers[a.Router]
		switch {
		case a.Router == "": // the catch-all router
		case r == nil:
			c.errorAt(path+".router", "unknown router "+a.Router, "use a name defined under routers")
		case r.countKinds() == 0 || r.Copy != "" || r.Unseen:
			c.errorAt(path+".router", "router "+a.Router+" only makes copies, so it cannot replace the catch-all router",
				"name a router that delivers the mail, and put this one above the catch-all router with a condition on message.application")
		}
		if a.Sandbox != nil {
			c.checkSandbox(path+".sandbox", a.Sandbox)
		}
	}
}

// checkSandbox validates a sandbox.
func (c *checker) checkSandbox(path string, s *value.Sandbox) {
	if to, err := mail.ParseAddress(s.To); s.To != "" && (err != nil || to.Domain == "") {
		c.errorAt(path+".to", strconv.Quote(s.To)+" is not a valid mail address", "write one address, such as qa@corp.example")
	}
	if len(s.Except) > maxSandboxExceptions {
		c.errorAt(path+".except", "a sandbox can exempt at most "+strconv.Itoa(maxSandboxExceptions)+" domains", "")
	}
	for i, domain := range s.Except {
		if strings.Contains(domain, "@") || !value.IsHostName(mail.Fold(domain)) {
			c.errorAt(path+".except["+strconv.Itoa(i)+"]", strconv.Quote(domain)+" is not a valid domain",
				"write a domain such as corp.example; addresses and wildcards are not allowed, so list each subdomain")
		}
	}
}
