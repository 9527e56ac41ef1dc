package notify

import (
	"slices"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/config"
)

// contactDestinations returns a destination for each contact of each application, unless a channel sends every alert to that
// address anyway. They use the sender and the host of the first mail channel, or else the defaults of one.
func contactDestinations(f *config.File, env Environment) (all []destination) {
	var settings config.AlertMail
	var informed []config.Address
	for _, c := range slices.Backward(f.Alerts.Channels) {
		if c.Mail == nil {
			continue
		}
		settings = *c.Mail
		if c.Severity != "critical" {
			informed = append(informed, c.Mail.To...)
		}
	}
	for _, e := range f.ApplicationSet().Entries() {
		for _, to := range e.Contacts {
			if !slices.Contains(informed, config.Address(to)) {
				send := newMailChannel(f, env, settings, to).send
				all = append(all, destination{channel: e.RuleName(), recipient: to.String(), application: e.Name, transmit: send})
			}
		}
	}
	return all
}

// visibleForm returns an active alert as the destination may see it. announced is its last notification, or nil. A contact
// learns nothing new about an alert that has spread to other applications, except its end.
func (d destination) visibleForm(a api.Alert, announced *api.Alert) api.Alert {
	switch {
	case d.application == "":
		return a
	case d.wants(a):
		return alert.ForContact(a)
	case announced != nil:
		return *announced
	}
	return a // it is ignored
}
