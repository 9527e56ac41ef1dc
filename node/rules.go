package node

import (
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"go.opentelemetry.io/otel/metric"

	"quorumta/config"
	"quorumta/delivery"
	"quorumta/delivery/outcome"
	"quorumta/delivery/outgoing"
	"quorumta/delivery/route"
	"quorumta/delivery/route/aliases"
	"quorumta/dns"
	"quorumta/mail"
	"quorumta/node/counters"
	"quorumta/node/domaincheck"
	"quorumta/smtp"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
)

// ruleBuilder compiles delivery rules and holds the resources that survive a reload: the resolver, signing
// keys, lookup tables, alias files and authentication backends. The zero value is ready to use.
type ruleBuilder struct {
	resolver *dns.Resolver
	keys     *outgoing.Keys
	tables   *compile.TableCache
	aliases  *aliases.Files
	logins   *compile.Logins
}

// builtRules are compiled delivery rules whose resources await commit or discard.
type builtRules struct {
	delivery.Rules
	dnsSettings *dns.Settings
	tables      *compile.OpenedTables
	logins      *compile.OpenedLogins
}

// commit makes the newly opened tables and backends replace the previous ones.
func (r builtRules) commit() { r.tables.Activate(); r.logins.Activate() }

// discard closes the newly opened tables and backends.
func (r builtRules) discard() { r.tables.Discard(); r.logins.Discard() }

// buildEnv provides a ruleBuilder with logging, metrics, and the member that listens at an address.
type buildEnv struct {
	memberAt func(netip.AddrPort) (string, bool)
	log      *slog.Logger
	meter    func(string) metric.Meter
}

// build compiles the delivery rules of f. The caller must commit or discard the result.
func (b *ruleBuilder) build(f *config.File, env buildEnv) (x builtRules, err error) {
	if err := compile.CheckFIPS(f); err != nil {
		return x, err
	}
	x.dnsSettings, err = compile.DNS(f)
	if err != nil {
		return x, err
	}
	if b.resolver == nil {
		b.resolver, err = dns.New(x.dnsSettings, 0, env.meter("dns"))
		if err != nil {
			return x, err
		}
	}
	if b.tables == nil {
		b.tables, err = compile.NewTableCache(env.meter("lookup"))
		if err != nil {
			return x, err
		}
	}
	x.tables, err = b.tables.Open(f)
	if err != nil {
		return x, err
	}
	err = b.compileInto(&x, f, env)
	if err != nil {
		x.discard()
	}
	return x, err
}

// compileInto adds the authentication backends, routers, transports and remaining delivery rules to x. x's
// lookup tables must be open.
func (b *ruleBuilder) compileInto(x *builtRules, f *config.File, env buildEnv) (err error) {
	if b.aliases == nil {
		b.aliases = compile.NewAliasFileCache(env.log, f.Memo())
	}
	if b.logins == nil {
		b.logins, err = compile.NewLogins(env.log, env.meter("login"), smtp.ClientAddr)
		if err != nil {
			return err
		}
	}
	x.logins, err = b.logins.Open(f)
	if err != nil {
		return err
	}
	x.Router, err = compile.Routers(f, route.Options{
		Resolver: b.resolver, MemberAt: env.memberAt, Files: b.aliases, TablesChangedSince: b.tables.MayHaveChangedSince,
	}, x.tables.Tables, env.log)
	if err != nil {
		return err
	}
	x.Transports, err = compile.Transports(f)
	if err != nil {
		return err
	}
	x.TransportUsesVars = compile.UsesRuleVariables(f)
	x.Profiles = f.ProviderProfiles()
	x.Retry, err = compile.Retry(f)
	if err != nil {
		return err
	}
	x.SiteLimits, err = compile.Sites(f, env.log)
	if err != nil {
		return err
	}
	if b.keys == nil {
		b.keys = compile.NewSigningKeyCache(env.log)
	}
	x.Outgoing, err = compile.Outgoing(f, b.keys, compile.ARCKeyLookup(b.resolver))
	if err != nil {
		return err
	}
	x.Warnings = compile.DelayWarnings(f.DSN.WarnAfter)
	x.Freeze = freezeSettings(f)
	x.DSN, err = compile.DSN(f, env.log)
	if err != nil {
		return err
	}
	x.DSN.IsSigned = x.Outgoing.SignsDSN
	return nil
}

// installDeliveryRules compiles the delivery rules of f, switches the node's resolver, tables and routers to
// them, and returns them.
func (n *node) installDeliveryRules(f *config.File) (delivery.Rules, error) {
	f.Env().BindHostnames(newHostnameSet(n.queue))
	x, err := n.ruleBuilder.build(f, buildEnv{n.loopGuard.MemberAt, n.log, n.telemetry.Meter})
	if err != nil {
		return delivery.Rules{}, err
	}
	x.OnResult, err = counters.FailureCounter(f, n.counters)
	if err != nil {
		x.discard()
		return delivery.Rules{}, err
	}
	n.preloadAliases(f)
	n.attachClientCertificates(f, x.Transports)
	x.DSN.Hostname = n.startConfig.Hostname
	x.DSN.Postmaster = mail.Address(n.startConfig.Postmaster) // changing these needs a restart
	x.DSN.Now = n.queue.Now
	x.TLS = n.outboundTLS.Checker(n.resolver)
	n.outboundTLS.Configure(f, n.resolver)
	n.oauthTokens.Configure(compile.OAuthClients(f))
	n.configureNotifier(f, x.Rules)
	n.resolver.Apply(x.dnsSettings)
	x.commit()
	n.routers.Store(x.Router)
	n.domainCheck.Configure(domaincheck.Settings{File: f, Outgoing: x.Outgoing, BounceAuthor: x.DSN.Author})
	for _, path := range aliasFiles(n.loadedConfig) {
		if !slices.Contains(aliasFiles(f), path) {
			n.aliases.Evict(path)
		}
	}
	n.loadedConfig = f
	for _, failure := range compile.LazyLoadErrors(f) {
		n.log.Error("configuration problem; mail that depends on this setting will be deferred", "fault", failure.String())
	}
	return x.Rules, nil
}

// preloadAliases loads the alias files of f, so that no message waits for a large one. A reload waits for them
// while the old rules still handle mail; a starting node does not.
func (n *node) preloadAliases(f *config.File) {
	for _, path := range aliasFiles(f) {
		n.aliases.Preload(path)
		if n.loadedConfig != nil {
			_, _ = n.aliases.Table(path) // lookups report the error
		}
	}
}

// aliasFiles returns the paths of the alias files of f, which may be nil.
func aliasFiles(f *config.File) (paths []string) {
	if f == nil {
		return nil
	}
	for _, r := range f.Routers {
		if r.Redirect != nil {
			paths = append(paths, r.Redirect.Files...)
		}
	}
	return paths
}

// freezeSettings returns the settings of f for frozen messages.
func freezeSettings(f *config.File) outcome.FreezeRules {
	return outcome.FreezeRules{
		FreezeDSNs: f.DSN.DoubleBounce == "freeze", IgnoreAfter: time.Duration(f.Freeze.IgnoreBounceErrorsAfter),
		ThawAfter: time.Duration(f.Freeze.AutoThaw), ExpireAfter: time.Duration(f.Freeze.TimeoutFrozenAfter),
	}
}

// buildInbound returns the inbound side of f, with live answers from this node's counters, resolver and routers. It has no
// logins, which depend on its rate limits.
func (n *node) buildInbound(f *config.File, listeners *listenerSet) (smtp.Options, error) {
	o, err := inbound.New(f, listeners.ListenerSet, inbound.Answers{
		Routers: n.routers.Load, Counters: n.counters.ForInbound(), Resolver: n.resolver, Callouts: n.callouts, Now: n.queue.Now, Log: n.log,
	})
	o.Policy.Sources.TablesChangedSince = n.tables.MayHaveChangedSince
	return o, err
}
