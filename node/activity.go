package node

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/smtp"
)

// activityRecorder implements smtp.ActivityObserver for the alerts about applications.
type activityRecorder struct{ n *node }

// LoggedIn implements smtp.ActivityObserver.
func (r activityRecorder) LoggedIn(user string) {
	r.n.activity.RecordLogin(alert.LoginCredential(mail.FoldLogin(user)))
}

// Accepted implements smtp.ActivityObserver. It records accepted mail under its application and, for our own clients,
// also under the client's default application.
func (r activityRecorder) Accepted(application mail.Application, client event.Client, viaAPI bool) {
	var credential alert.Credential
	switch {
	case viaAPI:
		credential = alert.APIClientCredential(client.IP)
	case client.Login != "":
		credential = alert.LoginCredential(mail.FoldLogin(client.Login))
	}
	r.n.activity.RecordAccepted(application.String(), credential, client.IP)
	// A rate limit that applies before a rule has named the application knows it by its login or address.
	defaultApplication := client.Owner()
	if defaultApplication == application || viaAPI {
		return
	}
	if client.Login != "" || r.n.isOwnAddress(client.IP) || r.n.expectedApplications()[defaultApplication.String()] > 0 {
		r.n.activity.RecordAccepted(defaultApplication.String(), "", client.IP)
	}
}

// Limited implements smtp.ActivityObserver. It records that the named rate limit has affected the mail of an
// application.
func (r activityRecorder) Limited(application mail.Application, client event.Client, rateName string, reply mail.Reply) {
	f := alert.Failure{Client: client.IP, Rate: rateName, LoggedIn: client.Login != "", Login: mail.FoldLogin(client.Login)}
	f.Settings = rateChecksum(r.n.runningConfig.Load(), rateName)
	if reply.Code != 0 {
		f.Reply = reply.String()
	}
	r.n.activity.RecordRateLimited(application.String(), f)
}

// rateChecksum returns a checksum of the settings of a rate limit, or 0 if f does not have it.
func rateChecksum(f *config.File, name string) uint32 {
	_, application, _ := strings.Cut(name, ":")
	if e := f.ApplicationSet().ByName(application); e != nil && e.RuleName() == name {
		return crc32.ChecksumIEEE(fmt.Append(nil, e.Messages, e.Recipients))
	}
	for i := range f.Rates {
		if f.Rates[i].Name == name {
			return crc32.ChecksumIEEE(fmt.Append(nil, f.Rates[i]))
		}
	}
	return 0
}

// clearChangedRateAlerts ends the alerts about the rate limits that f changes or removes.
func (n *node) clearChangedRateAlerts(f *config.File) {
	n.activity.ClearQuotaAlerts(func(_ string, x alert.Failure) bool { return x.Settings != 0 && x.Settings != rateChecksum(f, x.Rate) })
}

// clearResetRateAlerts ends the alerts about a counter that has been reset. Its key can be any expression, so one that names
// no client ends them only if it was the last at its limit.
func (n *node) clearResetRateAlerts(counter api.RateCount, last bool) {
	n.activity.ClearQuotaAlerts(func(application string, x alert.Failure) bool {
		return x.Rate == counter.Rate && (last || slices.Contains([]string{application, x.Client, x.Login}, counter.Key))
	})
}

// isOwnAddress reports whether the client at an address is ours without logging in.
func (n *node) isOwnAddress(ip string) bool {
	addr, err := netip.ParseAddr(ip)
	return err == nil && n.smtp != nil && n.smtp.Clients().IsOwnAddress(addr)
}

// expectedApplications returns the current expect_mail settings.
func (n *node) expectedApplications() map[string]time.Duration {
	return n.runningConfig.Load().ExpectedApplications()
}

// recordFailedLogin passes a rejection on to the alerts if it is that of a wrong password.
func (n *node) recordFailedLogin(r *smtp.Rejection) {
	if r.User != "" && strings.HasPrefix(r.Reply, "5") {
		f := alert.Failure{Client: r.Client.IP, Reply: r.Reply}
		n.activity.RecordLoginFailure(alert.LoginCredential(mail.FoldLogin(r.User)), f, r.OwnClient || n.isOwnAddress(f.Client))
	}
}

// recordKeyCheck passes the result of checking a client's API key on to the alerts.
func (n *node) recordKeyCheck(client string, valid bool) {
	if valid {
		n.activity.RecordLogin(alert.APIClientCredential(client))
		return
	}
	n.activity.RecordLoginFailure(alert.APIClientCredential(client), alert.Failure{Client: client, Reply: "401 The API key is unknown or has been revoked"}, false)
}
