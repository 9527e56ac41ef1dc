package config

import "strconv"

// checkApplicationRouting validates the router of each application.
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
	}
}
