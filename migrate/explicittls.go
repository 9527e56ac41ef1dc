package migrate

import (
	"cmp"
	"slices"
	"strings"
)

// routersWithExplicitTLS returns the routers with "tls: try" wherever a transport's CA would otherwise imply
// verification. In the old programs, naming a CA does not make TLS mandatory.
func (r *Result) routersWithExplicitTLS() []Mapping {
	var withCA []string
	for _, t := range r.Transports {
		smtp, _ := t.Get("smtp").(Mapping)
		tls, _ := smtp.Get("tls").(Mapping)
		if name, _ := t.Get("name").(string); tls.Get("ca") != nil {
			withCA = append(withCA, name)
		}
	}
	routers := slices.Clone(r.Routers)
	for i, row := range routers {
		if len(withCA) == 0 || row.Get("tls") != nil {
			continue
		}
		if !slices.ContainsFunc(row, func(k Key) bool { return k.Name == "hosts" || k.Name == "fallback" || k.Name == "upstreams" }) {
			continue
		}
		transport, _ := row.Get("transport").(string)
		// Upstreams and computed hosts can select another transport, which may have a CA.
		maySelectTransport := row.Get("upstreams") != nil || (row.Get("hosts") != nil && strings.Contains(formatFlow(row.Get("hosts")), "${"))
		if maySelectTransport || slices.Contains(withCA, cmp.Or(transport, "smtp")) {
			routers[i] = slices.Clone(row).With("tls", "try")
		}
	}
	return routers
}
