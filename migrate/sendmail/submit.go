package sendmail

import (
	"path/filepath"

	"quorumta/internal/lazyregexp"
	"quorumta/migrate"
)

var (
	// ownDaemon matches the host and port arguments of FEATURE(`msp') that name this machine's daemon.
	ownDaemon = lazyregexp.New(`(?i)^\[?(localhost|127\.0\.0\.1|IPv6:(::1|0:0:0:0:0:0:0:1))?\]? (25|smtp|msa)?$`)
	// submissionSetting matches the calls with which the submission program changes addresses or next hops.
	submissionSetting = lazyregexp.New(`^(MASQUERADE_AS |FEATURE (genericstable|domaintable|mailertable|virtusertable|nullclient)$|define (SMART_HOST|MAIL_HUB|MASQUERADE_NAME)$)`)
	// daemonHost matches the line of submit.cf that names the daemon, and captures its host.
	daemonHost = lazyregexp.New(`(?m)^D\{MTAHost\}(\S*)`)
)

// reportSubmissionProgram reports the settings with which the sendmail command changes mail or bypasses this
// machine's daemon. They are in submit.mc, or in submit.cf, which is often edited directly.
func (c *conversion) reportSubmissionProgram() {
	const bypassed = "the sendmail command sends its mail there, but now the node's routers decide; to keep that, add a first router with the condition client.listener == \"local\""
	for _, name := range []string{"submit.mc", "submit.cf"} {
		path := filepath.Join(filepath.Dir(c.Path), name)
		if path == c.Path || !migrate.FileMayExist(path) {
			continue
		}
		config, err := readConfig(path, "")
		if err != nil {
			c.result.AddEntry(migrate.ReportEntry{
				File: path, Option: "submission program",
				Outcome: migrate.Rerouted, Reason: err.Error() + "; mail from the sendmail command may be routed differently",
			})
			continue
		}
		if config.CF != "" {
			if m := daemonHost.FindStringSubmatch(config.CF); m != nil && !ownDaemon.MatchString(m[1]+" ") {
				c.result.AddEntry(migrate.ReportEntry{File: path, Option: m[0], Outcome: migrate.Rerouted, Reason: bypassed})
			}
			continue
		}
		for i := range config.Calls {
			switch call := &config.Calls[i]; {
			case call.Name == "FEATURE" && call.Arg(0) == "msp" && !ownDaemon.MatchString(call.Arg(1)+" "+call.Arg(2)):
				c.report(call, migrate.Rerouted, bypassed)
			case submissionSetting.MatchString(call.Name + " " + call.Arg(0)):
				c.report(call, migrate.Changed,
					"not converted; mail from the sendmail command is rewritten and routed only as "+filepath.Base(c.Path)+" specifies")
			}
		}
	}
}
