package config

import "quorumta/internal/config/value"

// View configures the web UI.
type View = value.View

// checkWebUI validates the web section.
func (c *checker) checkWebUI() {
	v := &c.file.View
	c.checkHostPort("web.listen", v.Listen, false)
	v.Check(sectionChecker{c, "web"}.Fault, c.file.hasCertificate(v.Certificate))
	for path, name := range v.Files() {
		c.checkFile("web."+path, *name)
	}
	c.checkListenerLogins("web", &Listener{Logins: v.Logins})
}
