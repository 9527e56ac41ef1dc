package node

import (
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"quorumta/admin/alert"
	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/mail"
	"quorumta/queue/event"
	"quorumta/smtp"
)

// activityRecorder records what applications do, for the alerts about them. It implements smtp.ActivityObserver.
type activityRecorder struct {
	*alert.Activity
	runningConfig *atomic.Pointer[config.File]
	isOwnAddress  func(ip string) bool
}

// LoggedIn implements smtp.ActivityObserver.
func (r *activityRecorder) LoggedIn(user string) {
	r.RecordLoginUse(mail.FoldLogin(user))
}

// Accepted implements smtp.ActivityObserver. It records accepted mail under its application and, for our own clients,
// also under the client's default application.
func (r *activityRecorder) Accepted(application mail.Application, client event.Client, viaAPI bool) {
	var credential alert.Credential
	switch {
	case viaAPI:
		credential = alert.APIClientCredential(client.IP)
	case client.Login != "":
		credential = alert.LoginCredential(mail.FoldLogin(client.Login))
	}
	r.RecordAccepted(application.String(), credential, client.IP)
	// A rate limit that applies before a rule has named the application knows it by its login or address.
	defaultApplication := client.Owner()
	if defaultApplication == application || viaAPI {
		return
	}
	if client.Login != "" || r.isOwnAddress(client.IP) || r.expectedApplications()[defaultApplication.String()] > 0 {
		r.RecordAccepted(defaultApplication.String(), "", client.IP)
	}
}

// Limited implements smtp.ActivityObserver. It records that the named rate limit has affected the mail of an
// application.
func (r *activityRecorder) Limited(application mail.Application, client event.Client, rateName string, reply mail.Reply, retryAt time.Time) {
	f := alert.Failure{Client: client.IP, Rate: rateName, LoggedIn: client.Login != "", Login: mail.FoldLogin(client.Login), RetryAt: retryAt}
	f.Settings = rateChecksum(r.runningConfig.Load(), rateName)
	if reply.Code != 0 {
		f.Reply = reply.String()
	}
	r.RecordRateLimited(application.String(), f)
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
func (r *activityRecorder) clearChangedRateAlerts(f *config.File) {
	r.ClearQuotaAlerts(func(_ string, x alert.Failure) bool { return x.Settings != 0 && x.Settings != rateChecksum(f, x.Rate) })
}

// clearResetRateAlerts ends the alerts about a counter that has been reset. Its key can be any expression, so one that names
// no client ends them only if it was the last at its limit.
func (r *activityRecorder) clearResetRateAlerts(counter api.RateCount, last bool) {
	r.ClearQuotaAlerts(func(application string, x alert.Failure) bool {
		return x.Rate == counter.Rate && (last || slices.Contains([]string{application, x.Client, x.Login}, counter.Key))
	})
}

// isOwnAddress reports whether the client at an address is ours without logging in.
func (n *node) isOwnAddress(ip string) bool {
	addr, err := netip.ParseAddr(ip)
	return err == nil && n.smtp != nil && n.smtp.Clients().IsOwnAddress(addr)
}

// expectedApplications returns the current expect_mail settings.
func (r *activityRecorder) expectedApplications() map[string]time.Duration {
	return r.runningConfig.Load().ExpectedApplications()
}

// recordFailedLogin passes a rejection on to the alerts if it is that of a wrong password.
func (r *activityRecorder) recordFailedLogin(x *smtp.Rejection) {
	if x.User != "" && strings.HasPrefix(x.Reply, "5") {
		f := alert.Failure{Client: x.Client.IP, Reply: x.Reply}
		r.RecordLoginFailure(alert.LoginCredential(mail.FoldLogin(x.User)), f, x.OwnClient || r.isOwnAddress(f.Client))
	}
}

// recordKeyCheck passes the result of checking a client's API key on to the alerts.
func (r *activityRecorder) recordKeyCheck(client string, valid bool) {
	if valid {
		r.RecordLogin(alert.APIClientCredential(client))
		return
	}
	r.RecordLoginFailure(alert.APIClientCredential(client), alert.Failure{Client: client, Reply: "401 The API key is unknown or has been revoked"}, false)
}
