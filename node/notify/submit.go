package notify

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"

	"quorumta/delivery/egress"
	"quorumta/delivery/limit"
	"quorumta/delivery/route"
	"quorumta/delivery/site"
	"quorumta/delivery/transport"
	"quorumta/mail"
)

// Submit sends a message unchanged over nc, a new connection to the host of a mail channel. It uses no router.
func (s *DirectSender) Submit(ctx context.Context, nc net.Conn, channel MailSettings, from, to mail.Address, content []byte, why limit.Purpose) error {
	options := s.siteOptions(why)
	options.Dial = func(context.Context, netip.AddrPort) (net.Conn, error) { return nc, nil }
	conn, failure := site.New(options).Site(targetOf(channel, nc.RemoteAddr()), site.Origin{}).Connect(ctx, nil)
	if failure != nil {
		return errors.New(failure.Reply.Describe())
	}
	defer conn.Close(ctx)
	return runTransaction(ctx, conn, &transport.Message{
		From: from, Recipients: []mail.Recipient{{Address: to}}, UTF8: needsUTF8(content), EightBit: needsUTF8(content),
		Size: int64(len(content)), Content: bytes.NewReader(content), NoChunking: true,
	})
}

// targetOf returns the destination of a validated mail channel whose host has the given address.
func targetOf(channel MailSettings, remote net.Addr) route.Target {
	name, digits, _ := net.SplitHostPort(channel.Host)
	port, _ := strconv.ParseUint(digits, 10, 16)
	address, _ := netip.ParseAddrPort(remote.String())
	t := route.Target{
		Key: channel.Host, Configured: true, TLS: route.TLSVerify, Hosts: []route.Host{{Name: name, Addr: address.Addr(), Port: uint16(port)}},
		Egress: &egress.Config{Settings: &egress.Settings{TLS: egress.TLS{CA: channel.CA, Implicit: channel.TLS == "implicit"}}},
	}
	if channel.TLS == "off" {
		t.TLS = route.TLSOff
	}
	if channel.User != "" {
		t.Egress.Login = &egress.Login{
			User: channel.User, Password: channel.password, PasswordFile: channel.PasswordFile, RequiredSecurity: egress.OverVerified,
		}
	}
	return t
}
