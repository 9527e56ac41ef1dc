package compile

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"path/filepath"
	"time"

	"quorumta/config"
	"quorumta/policy/filter"
	"quorumta/policy/filter/milter"
	"quorumta/policy/filter/scanner"
)

// defaultSpamdSize is the default size limit for SpamAssassin, as in spamc. Larger messages take minutes to
// scan and are rarely spam.
const defaultSpamdSize = 500_000

// Filters builds the configured content filters without connecting to them.
func Filters(f *config.File, log *slog.Logger) (filter.Chain, error) {
	var chain filter.Chain
	for i := range f.Filters {
		settings := &f.Filters[i]
		path := fmt.Sprintf("filters[%d]", i)
		n := filter.Configured{Name: settings.Name, FailOpen: settings.OnError == "skip", MaxSize: int64(settings.MaxSize)}
		if settings.If != "" {
			c, err := f.Env().Condition(settings.If, config.FilterVariableGroups()...)
			if err != nil {
				return nil, f.ErrorAt(path+".if", err.Error())
			}
			_, err = f.Env().Condition(settings.If, config.ClientVariableGroups()...)
			n.If = c
			n.PerRecipient = err != nil
		}
		o := filter.ServersOptions{Name: settings.Name, Addresses: settings.Servers(), Timeout: time.Duration(settings.Timeout), Log: log}
		switch {
		case settings.Rspamd != nil:
			if err := urlsToAddresses(&o); err != nil {
				return nil, f.ErrorAt(path+".rspamd", err.Error())
			}
			n.Filter = scanner.NewRspamd(o)
		case settings.Spamd != nil:
			n.Filter = scanner.NewSpamd(o)
			n.MaxSize = cmp.Or(n.MaxSize, defaultSpamdSize)
		case settings.Clamd != nil:
			n.Filter = scanner.NewClamd(o)
			n.IgnoresClient = true
		default:
			n.Filter = milter.New(o, filepath.Join(f.DataDir, "spool"))
			n.Modifies = true
		}
		chain = append(chain, n)
	}
	return chain, nil
}

// urlsToAddresses converts the URLs in o.Addresses to host:port, and enables TLS for https.
func urlsToAddresses(o *filter.ServersOptions) error {
	urls := o.Addresses
	o.Addresses = nil
	for _, s := range urls {
		u, err := url.Parse(s)
		if err != nil {
			return err
		}
		port := "80"
		if u.Scheme == "https" {
			port = "443"
			o.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
		}
		o.Addresses = append(o.Addresses, net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)))
	}
	return nil
}
