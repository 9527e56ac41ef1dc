package config

import "quorumta/internal/config/value"

// View is where people look at the cluster with a browser.
type View = value.View

// view checks who may look, and how.
func (c *checker) view() {
	v := &c.file.View
	c.address("web.listen", v.Listen, false)
	v.Check(within{c, "web"}.Fault, c.file.shows(v.Certificate))
	for path, name := range v.Files() {
		c.readable("web."+path, *name)
	}
	c.loginsOf("web", &Listener{Logins: v.Logins})
}
