package migrate

import (
	"cmp"
	"slices"
	"strings"
)

// credentialsComment precedes the routers if a transport has credentials.
const credentialsComment = `# If you change a router's hosts, also update transports[].smtp.auth and the router's address_data, if any.
# They select the password, so the new host may otherwise receive none, or the password of the old one.
`

// authenticates reports whether a transport has credentials for its next hops.
func authenticates(transport Mapping) bool {
	smtp, _ := transport.Get("smtp").(Mapping)
	return smtp.Get("auth") != nil
}

// routerHosts marks an auth entry for ForRouterHosts.
type routerHosts struct{ elsewhere Mapping }

// ForRouterHosts marks an auth entry whose expressions do not tie its credentials to hosts. In the generated
// file it names the hosts of the imported routers, so that neither MX hosts nor routers that are added later
// receive the credentials. elsewhere is the entry for MX hosts, or nil.
func (m Mapping) ForRouterHosts(elsewhere Mapping) Mapping {
	return append(m, Key{Value: routerHosts{elsewhere}})
}

// transportsWithBoundCredentials returns a copy of the transports in which the marked auth entries name their
// hosts. An entry that serves only MX hosts has none to name, and "quorumta check" warns about it.
func (r *Result) transportsWithBoundCredentials() []Mapping {
	all := slices.Clone(r.Transports)
	for i, t := range all {
		name, _ := t.Get("name").(string)
		smtp, _ := t.Get("smtp").(Mapping)
		auth, _ := smtp.Get("auth").(Mapping)
		mark, marked := auth.Get("").(routerHosts)
		hosts, mx := r.nextHops(name)
		if !marked || len(hosts) == 0 {
			continue
		}
		bound := slices.Concat(Mapping{{"hosts", hosts}}, auth)
		if mx && mark.elsewhere != nil {
			smtp = smtp.replacing(Key{"auth", []Mapping{bound, mark.elsewhere}})
		} else {
			smtp = smtp.replacing(Key{"auth", bound})
		}
		all[i] = t.replacing(Key{"smtp", smtp})
	}
	return all
}

// nextHops returns the host entries of the routers that can deliver through a transport, and whether any of
// them delivers to MX hosts. An entry with expressions can select any transport.
func (r *Result) nextHops(transport string) (hosts []string, mx bool) {
	for _, router := range r.Routers {
		routerTransport, _ := router.Get("transport").(string)
		usesTransport := cmp.Or(routerTransport, "smtp") == transport
		mx = mx || (usesTransport && router.Get("mx") != nil)
		primary, _ := router.Get("hosts").([]string)
		fallback, _ := router.Get("fallback").([]string)
		for _, host := range slices.Concat(primary, fallback) {
			if (usesTransport || strings.Contains(host, "${")) && !slices.Contains(hosts, host) {
				hosts = append(hosts, host)
			}
		}
	}
	return hosts, mx
}

// replacing returns a copy of the row in which k takes the place of the key with its name.
func (m Mapping) replacing(k Key) Mapping {
	out := slices.Clone(m)
	out[slices.IndexFunc(out, func(x Key) bool { return x.Name == k.Name })] = k
	return out
}
