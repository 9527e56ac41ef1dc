package config

import "quorumta/internal/config/value"

// View configures the web UI.
type View = value.View

// checkWebUI validates the web section.
func (c *checker) view() {
	v := &c.file.View
	c.address("web.listen", v.Listen, false)
	v.Check(within{c, "web"}.Fault, c.file.shows(v.Certificate))
	for path, name := range v.Files() {
		c.readable("web."+path, *name)
	}
	c.loginsOf("web", &Listener{Logins: v.Logins})
}
