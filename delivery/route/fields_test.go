package route

import (
	"reflect"
	"slices"
	"testing"

	"quorumta/security/tlspolicy"
)

// selectingFields only decide which router takes a recipient, and which hosts it finds.
var selectingFields = []string{
	"Name", "If", "Affix", "MX", "Accept", "Redirect", "Flow",
	"Upstreams", "Ignore", "MXDomains", "MXFail", "FailDefer", "SRV", "Secondary", "NotFound", "Timeout", "Self", "Templates",
}

// deliveryFields affect how mail is delivered. siteKey and routeOverride copy them by hand.
var deliveryFields = map[string]struct {
	change func(*Router)
	// separatesSites is set if routers that differ in the field must not share connections and limits.
	separatesSites bool
	// survivesReroute is set if the field also applies to mail that an operator has rerouted.
	survivesReroute bool
}{
	"Hosts":     {change: func(r *Router) { r.Hosts = [][]string{{"192.0.2.2"}} }, separatesSites: true},
	"Fallback":  {change: func(r *Router) { r.HostOptions.Fallback = []string{"192.0.2.2"} }, separatesSites: true},
	"Port":      {change: func(r *Router) { r.Port = 2525 }, separatesSites: true},
	"TLS":       {change: func(r *Router) { r.TLS = TLSVerify }, separatesSites: true, survivesReroute: true},
	"Transport": {change: func(r *Router) { r.Transport = "other" }, separatesSites: true, survivesReroute: true},
	"Recipient": {change: func(r *Router) { r.Recipient.Remove = []string{"X-Secret"} }, survivesReroute: true},
	// The resulting TLS policy is added to the key later.
	"TLSRequirements": {change: func(r *Router) { r.TLSRequirements.DANE = tlspolicy.DANERequire }, survivesReroute: true},
	// Only the router's own hosts are trusted with the trace context.
	"PropagateTrace": {change: func(r *Router) { r.PropagateTrace = true }},
}

func TestEveryRouterFieldIsClassified(t *testing.T) {
	fields := slices.Concat(reflect.VisibleFields(reflect.TypeFor[Router]()), reflect.VisibleFields(reflect.TypeFor[HostOptions]()))
	for _, field := range fields {
		_, affectsDelivery := deliveryFields[field.Name]
		if !affectsDelivery && field.Name != "HostOptions" && !slices.Contains(selectingFields, field.Name) {
			t.Errorf("decide whether siteKey and routeOverride need the field %s, and add it to deliveryFields or selectingFields", field.Name)
		}
	}
}

func TestDeliveryFieldsReachSiteKeysAndReroutedMail(t *testing.T) {
	decide := func(change func(*Router), override ...string) Decision {
		r := Router{Name: "all", Hosts: [][]string{{"192.0.2.1"}}}
		change(&r)
		return table(t, r).Route(t.Context(), Request{Input: facts("ann@x.example"), OverrideHosts: override})
	}
	unchanged := func(*Router) {}
	const override = "192.0.2.9"
	for name, field := range deliveryFields {
		if reflect.DeepEqual(decide(field.change), decide(unchanged)) {
			t.Errorf("%s does not reach the decision; see newTarget", name)
		}
		separates := decide(field.change).Target.Key != decide(unchanged).Target.Key
		if separates != field.separatesSites {
			t.Errorf("%s changes the site's key: %t, want %t; see siteKey", name, separates, field.separatesSites)
		}
		survives := !reflect.DeepEqual(decide(field.change, override), decide(unchanged, override))
		if survives != field.survivesReroute {
			t.Errorf("%s affects rerouted mail: %t, want %t; see routeOverride", name, survives, field.survivesReroute)
		}
	}
}
