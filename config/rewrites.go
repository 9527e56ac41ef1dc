package config

import (
	"strconv"

	"quorumta/config/value"
)

// checkRewrites validates the address rewriting rules.
func (c *checker) checkRewrites() {
	names := map[string]bool{}
	for i, r := range c.file.Rewrites {
		path := "rewrites[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, r.Name, names)
		for j, place := range r.In {
			c.checkChoice(path+".in["+strconv.Itoa(j)+"]", place, r.ValidLocations()...)
		}
		c.checkTransportRewrite(path, &r)
		if r.To == "" && !r.Stop {
			c.errorAt(path, "the key \"to\" is missing", `set "to" to an expression such as 'address.local + "@new.example"', or set stop: true to leave matching addresses unchanged`)
		}
		if env := c.file.env; env != nil {
			_, err := env.AddressCondition(r.If)
			c.reportCompileError(path+".if", err)
			if r.To != "" {
				_, err = env.AddressText(r.To)
				c.reportCompileError(path+".to", err)
			}
		}
	}
}

// checkTransportRewrite validates a rewrite rule that applies only to mail sent through certain transports.
func (c *checker) checkTransportRewrite(path string, r *value.Rewrite) {
	c.checkTransportNames(path, r.Transports)
	for i, place := range r.In {
		if len(r.Transports) > 0 && (place == "envelope" || place == "smtp") {
			c.errorAt(path+".in["+strconv.Itoa(i)+"]", "a rewrite rule with \"transports\" can change only headers and the envelope sender, and recipients if it lists envelope_to",
				`use headers, envelope_from or envelope_to`)
		}
	}
}

// checkTransportNames validates the transports key of the entry at path.
func (c *checker) checkTransportNames(path string, names []string) {
	for i, name := range names {
		if _, ok := c.file.findTransport(name); !ok && name != "smtp" {
			c.reportUnknownTransport(path+".transports["+strconv.Itoa(i)+"]", name)
		}
	}
}
