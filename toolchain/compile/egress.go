package compile

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/egress"
	"quorumta/delivery/limit"
	"quorumta/delivery/site"
	"quorumta/delivery/transport/smtpclient"
)

// smtpTransport compiles the settings of an SMTP transport.
func smtpTransport(f *config.File, s *config.SMTPTransport) (site.Transport, error) {
	out := &egress.Settings{
		Family: egress.Family(s.IP), Pools: addressPools(f),
		TLS: egress.TLS{
			Cert: s.TLS.Cert, Key: s.TLS.Key, CA: s.TLS.CA, MinVersion: s.TLS.MinVersionID(), Ciphers: s.TLS.CipherSuiteIDs(), Implicit: s.TLS.Implicit,
		},
		Proxy:            egress.Proxy{Version: s.Proxy.Version, Server: parseServer(s.Proxy.Server)},
		ConnectTimeout:   time.Duration(s.Timeouts.Connect),
		Limits:           egress.Limits{Messages: s.MaxMessages, Recipients: s.MaxRecipients, OneDomain: s.MultiDomain != nil && !*s.MultiDomain},
		Convert:          egress.Conversion{EightBit: egress.EightBitPolicy(s.EightBit), LongLines: egress.LongLinesPolicy(s.LongLines)},
		DisableKeepAlive: s.Keepalive != nil && !*s.Keepalive,
		Node:             f.Node, IsLocalAddr: new(egress.Interfaces).Has,
	}
	for _, x := range s.Socks {
		out.Socks = append(out.Socks, egress.Socks{
			Server: parseServer(x.Address), Weight: x.Weight, User: x.User, Password: ReadPassword(f, x.PasswordFile), PasswordFile: x.PasswordFile,
		})
	}
	if err := compileEgressExpressions(f, s, out); err != nil {
		return site.Transport{}, err
	}
	settings := SMTPClientOptions(f)
	settings.Timeouts = smtpTimeouts(&s.Timeouts)
	return site.Transport{Egress: out, SMTP: settings}, nil
}

// ReadPassword returns the password in the file at path if it is read together with the settings, and otherwise "".
func ReadPassword(f *config.File, path string) string {
	if path == "" || !f.ReadsWithSettings(path) {
		return ""
	}
	password, _ := egress.ReadSecret(path) // each login then tries again, and reports the error
	return password
}

// compileEgressExpressions compiles a transport's auth, helo, source and pool settings into out.
func compileEgressExpressions(f *config.File, s *config.SMTPTransport, out *egress.Settings) error {
	for _, x := range s.Auth {
		c, err := f.Env().Condition(x.If)
		if err != nil {
			return fmt.Errorf("auth: %w", err)
		}
		l := egress.Login{
			Hosts: x.Hosts, If: c, User: x.User, PasswordFile: x.PasswordFile, TokenFile: x.TokenFile, Mechanisms: x.Mechanisms,
			RequiredSecurity: egress.ConnectionSecurity(x.MinSecurity), Optional: x.Optional, PerHost: x.PerHost,
			ByHost: f.SelectsByHost(&x), FixedSecret: !config.HasExpression(x.Password), Password: ReadPassword(f, x.PasswordFile),
		}
		l.Templates, err = loginTemplates(f, &x)
		if err != nil {
			return err
		}
		out.Logins = append(out.Logins, l)
	}
	var err error
	if s.Helo != "" {
		out.Helo, err = f.Env().Text(s.Helo)
		if err != nil {
			return fmt.Errorf("helo: %w", err)
		}
	}
	if s.Source != "" {
		out.Source, err = f.Env().Text(s.Source)
		if err != nil {
			return fmt.Errorf("source: %w", err)
		}
	}
	if s.Pool != "" {
		out.Pool, err = f.Env().Text(s.Pool)
		if err != nil {
			return fmt.Errorf("pool: %w", err)
		}
	}
	return nil
}

// loginTemplates compiles relay credentials that use expressions or an inline password, and returns nil for
// others. Errors never contain the password.
func loginTemplates(f *config.File, l *config.RelayLogin) (*egress.LoginTemplates, error) {
	if l.Password == "" && !strings.Contains(l.User, "${") {
		return nil, nil
	}
	var texts egress.LoginTemplates
	var err error
	texts.User, err = f.Env().Template(l.User)
	if err != nil {
		return nil, fmt.Errorf("auth.user: %w", err)
	}
	if l.Password == "" {
		return &texts, nil
	}
	texts.Password, err = f.Env().Template(l.Password)
	if err != nil {
		return nil, fmt.Errorf("auth.password: %w", err)
	}
	return &texts, nil
}

// addressPools returns the source address pools of f by name.
func addressPools(f *config.File) map[string]egress.Pool {
	all := map[string]egress.Pool{}
	for _, p := range f.Pools {
		var list []egress.Address
		for _, a := range p.Addresses {
			x := egress.Address{Name: a.Name, Helo: a.Helo, Weight: a.Weight, Nodes: a.Nodes}
			if a.WarmUp != nil {
				w := strict.WithDefaults(*a.WarmUp)
				x.WarmUp = &limit.WarmUpPlan{FirstDay: w.FirstDay, Until: w.Until, Growth: w.Growth}
			}
			for _, text := range a.Source {
				if addr, err := netip.ParseAddr(text); err == nil { // already validated
					x.Addrs = append(x.Addrs, addr)
				}
			}
			list = append(list, x)
		}
		all[p.Name] = egress.Pool{Addresses: list}
	}
	return all
}

// parseServer parses an ip:port that has already been validated.
func parseServer(text string) netip.AddrPort {
	addr, _ := netip.ParseAddrPort(text)
	return addr
}

// smtpTimeouts converts configured timeouts for the SMTP client.
func smtpTimeouts(t *config.SMTPTimeouts) smtpclient.Timeouts {
	return smtpclient.Timeouts{
		Greeting: time.Duration(t.Greeting), Hello: time.Duration(t.Hello), TLS: time.Duration(t.TLS),
		Mail: time.Duration(t.Mail), Rcpt: time.Duration(t.Rcpt), Data: time.Duration(t.Data),
		Block: time.Duration(t.Block), Dot: time.Duration(t.Dot),
	}
}
