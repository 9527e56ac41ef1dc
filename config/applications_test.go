package config

import (
	"net/netip"
	"strings"
	"testing"
)

// applicationNets defines the networks that the entries in these tests name.
const applicationNets = `
nets:
  office: [10.1.0.0/16, 10.9.0.5]
  lab: [10.1.7.0/24]
  both: {include: [office, lab]}
  desks: {include: ["!lab", office]}
`

func TestInvalidApplications(t *testing.T) {
	for entries, want := range map[string]string{
		`{name: a}, {name: a}`:                  "more than once",
		`{name: crm_prod}`:                      "not a valid application name",
		`{name: Billing}`:                       "lowercase",
		`{clients: [10.0.0.1]}`:                 "name",
		`{name: a, clients: [ofice]}`:           "unknown network ofice",
		`{name: a, clients: ofice}`:             "unknown network ofice",
		`{name: a, clients: [10.0.0.1/8]}`:      "not a valid client",
		`{name: a, messages: "500"}`:            "COUNT/PERIOD",
		`{name: a, recipients: 1.500/1d}`:       "whole number",
		`{name: a, senders: []}`:                "is empty",
		`{name: a, senders: ["a b@c"]}`:         "not a valid sender",
		`{name: a, senders: ["x@*.c.example"]}`: "not a valid sender",
		`{name: a, senders: ["*"]}`:             "not a valid sender",
		`{name: a, recipient_domains: []}`:      "is empty",
		`{name: a, recipient_domains: "*"}`:     "not a valid domain",
		`{name: a, contact: team}`:              "not a valid mail address",
		`{name: a, users: [""]}`:                "not a valid user",

		`{name: a, users: [erp]}, {name: b, users: [ERP]}`:                              "the user erp is in both",
		`{name: a, clients: [10.0.0.1]}, {name: b, clients: [10.0.0.1/32]}`:             "the client 10.0.0.1 is in both",
		`{name: a, clients: [10.0.0.0/8]}, {name: b, clients: ["::ffff:10.0.0.0/104"]}`: "the network 10.0.0.0/8 is in both",
		`{name: a, clients: [office]}, {name: b, clients: [10.9.0.5]}`:                  "is in both",
		`{name: a, clients: [both]}, {name: b, clients: [lab]}`:                         "is in both",
		`{name: a, clients: [desks]}, {name: b, clients: [office]}`:                     "is in both",
	} {
		_, err := Load(writeConfig(t, minimal+"routers: [{name: r, mx: {}}]\n"+applicationNets+"applications: ["+entries+"]\n"), "")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the error is %v, want %q", entries, err, want)
		}
	}
}

func TestApplicationsWithNamedNetworks(t *testing.T) {
	f := loadMinimal(t, applicationNets+`applications:
  - {name: wide, clients: [10.0.0.0/8, 10.0.0.0/8]}
  - {name: desks, clients: desks}
  - {name: printer, clients: [10.1.2.3]}
`)
	for addr, want := range map[string]string{"10.2.0.1": "wide", "10.1.2.4": "desks", "10.9.0.5": "desks", "10.1.7.1": "wide", "10.1.2.3": "printer"} {
		if e := f.ApplicationSet().ByAddress(netip.MustParseAddr(addr)); e == nil || e.Name != want {
			t.Errorf("%s belongs to %+v, want %s", addr, e, want)
		}
	}
}
