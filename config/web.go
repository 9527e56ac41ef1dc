package config

import "quorumta/config/value"

// checkWebUI validates the web section.
func (c *checker) checkWebUI() {
	v := &c.file.Web
	c.checkHostPort("web.listen", v.Listen, false)
	v.Check(sectionChecker{c, "web"}.AddError, c.file.hasCertificate(v.Certificate), c.file.Applications)
	for path, name := range v.Files() {
		c.checkFile("web."+path, *name)
	}
	c.checkListenerLogins("web", &value.Listener{Logins: v.Logins})
}
