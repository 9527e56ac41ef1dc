package availability

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
)

// postfixMain leaves Postfix at its defaults, except that it retries as often as the cluster. With a shorter
// backoff, it can find a queue file still locked, and then postpones that message for minutes.
const postfixMain = `compatibility_level = 3.6
queue_directory = %[1]s/disk/spool
data_directory = %[1]s/disk/data
maillog_file = %[1]s/maillog
maillog_file_prefixes = %[1]s
myhostname = postfix.test
mydestination =
alias_maps =
inet_protocols = ipv4
mynetworks = %[2]s
relayhost = [%[3]s]:%[4]d
smtpd_peername_lookup = no
smtp_dns_support_level = disabled
minimal_backoff_time = 2s
maximal_backoff_time = 2s
queue_run_delay = 1s
`

const postfixMaster = `smtp inet n - n - - smtpd
cleanup unix n - n - 0 cleanup
qmgr unix n - n 300 1 qmgr
rewrite unix - - n - - trivial-rewrite
bounce unix - - n - 0 bounce
defer unix - - n - 0 bounce
trace unix - - n - 0 bounce
flush unix n - n 1000? 0 flush
proxymap unix - - n - - proxymap
smtp unix - - n - - smtp
showq unix n - n - - showq
error unix - - n - - error
retry unix - - n - - error
anvil unix - - n - 1 anvil
scache unix - - n - 1 scache
postlog unix-dgram n - n - 1 postlogd
`

// postfixCheck has the timeout of the shipped check. Unlike the common test for a process, it detects a frozen server.
const postfixCheck = `#!/bin/sh
exec curl --silent --noproxy '*' --max-time 2 --request NOOP --output /dev/null smtp://127.0.0.1/localhost
`

// postfix is one server of the pair.
type postfix struct {
	*machine
	etc string
}

// startPostfix configures and starts Postfix on the machines of r.
func startPostfix(ctx context.Context, r *relay) error {
	hop, err := netip.ParseAddrPort(r.hop.Address())
	if err != nil {
		return err
	}
	return concurrently(r.machines, func(m *machine) error {
		p := postfix{m, filepath.Join(m.dir, "etc")}
		m.server = p
		main := fmt.Appendf(nil, postfixMain, m.dir, r.client.Address, hop.Addr(), hop.Port())
		err := errors.Join(
			os.Mkdir(p.etc, 0o755),
			os.Mkdir(filepath.Join(m.disk.Dir, "spool"), 0o755),
			os.WriteFile(filepath.Join(p.etc, "main.cf"), main, 0o644),
			os.WriteFile(filepath.Join(p.etc, "master.cf"), []byte(postfixMaster), 0o644),
			m.configureKeepalived(r.o.Keepalived, []byte(postfixCheck)),
		)
		if err != nil {
			return err
		}
		if err := p.start(); err != nil {
			return err
		}
		return await(ctx, "Postfix to start", func() bool {
			_, err := m.run(ctx, "sh", "-c", postfixCheck)
			return err == nil
		})
	})
}

func (p postfix) start() error {
	_, err := p.launch(p.processes, "postfix", "-c", p.etc, "start-fg")
	return err
}

func (p postfix) restart(ctx context.Context) error {
	if err := p.shutDown(ctx); err != nil {
		return err
	}
	return errors.Join(p.start(), p.startKeepalived())
}

// shutDown moves the address first, as a careful administrator would.
func (p postfix) shutDown(ctx context.Context) error {
	if err := p.stopKeepalived(ctx); err != nil {
		return err
	}
	_, err := p.run(ctx, "postfix", "-c", p.etc, "stop")
	return err
}

// survive does nothing, because Postfix needs no quorum.
func (postfix) survive(context.Context) error { return nil }

func (p postfix) isEmpty(ctx context.Context) bool {
	out, err := p.run(ctx, "postqueue", "-c", p.etc, "-j")
	return err == nil && len(out) == 0
}
