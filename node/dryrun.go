package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/delivery/route"
	"quorumta/internal/textfile"
	"quorumta/internal/tlsutil"
	"quorumta/node/notify"
	"quorumta/node/pki"
	"quorumta/node/sandbox"
	"quorumta/smtp"
	"quorumta/smtp/rules"
	"quorumta/toolchain/compile"
	"quorumta/toolchain/inbound"
	"quorumta/toolchain/relaycheck"
)

// dryRunResult are the results of dryRun.
type dryRunResult struct {
	// fatalErrors errors prevent the node from starting.
	fatalErrors strict.ConfigErrors
	// deferredErrors errors let the node start but make mail fail.
	deferredErrors strict.ConfigErrors
	// emptyFiles has warnings about empty files.
	emptyFiles []strict.Finding
	// openRelays describes the open relays, by the name of the listener.
	openRelays map[string]string
	// tables holds the tables, and clients the compiled policy. Either is nil after a fatal error.
	tables  *compile.OpenedTables
	clients *rules.Clients
}

// dryRun builds from f what a node would build, with the same functions, and discards it. It opens no listener
// and contacts no server. tables, which may be nil, supplies the tables that are already loaded.
func dryRun(f *config.File, tables *compile.TableCache) dryRunResult {
	x := dryRunResult{openRelays: map[string]string{}}
	x.fatalErrors = slices.Clone(config.CertificateErrors(f))
	x.checkRules(f, tables)
	x.checkClusterTLS(f)
	x.checkKeyPair(f, "tls", f.TLS.Cert, f.TLS.Key)
	for i, c := range f.Certificates {
		x.checkKeyPair(f, "certificates["+strconv.Itoa(i)+"]", c.Cert, c.Key)
	}
	x.deferredErrors = append(x.deferredErrors, compile.LazyLoadErrors(f)...)
	x.deferredErrors = append(x.deferredErrors, notify.CheckFiles(f)...)
	return x
}

// checkHostFiles adds the errors that show only on the node's host: an unusable file of encryption keys, and paths that
// the systemd unit hides.
func (fd *dryRunResult) checkHostFiles(f *config.File) {
	if f.Encryption.KeyFile != "" {
		if _, err := sandbox.KeySource(f).Load(context.Background()); err != nil {
			fd.deferredErrors = append(fd.deferredErrors, locateError(f, f.ErrorAt("encryption.key_file", err.Error()))...)
		}
	}
	for _, b := range sandbox.BlockedPaths(f, compile.FileRefs) {
		fd.deferredErrors = append(fd.deferredErrors, locateError(f, f.ErrorAt(b.Key, b.Path+" "+b.Reason))...)
	}
}

// checkRules compiles the delivery rules and the policy, and checks for an open relay.
func (fd *dryRunResult) checkRules(f *config.File, tables *compile.TableCache) {
	m := ruleBuilder{tables: tables}
	env := buildEnv{log: slog.New(slog.DiscardHandler), meter: func(string) metric.Meter { return noop.Meter{} }}
	built, err := m.build(f, env)
	if err == nil {
		defer built.discard()
		fd.tables = built.tables
		var p smtp.Policy
		p, err = inbound.Rules(f)
		if err == nil {
			p.Clients.Fingerprint = func() (string, bool) {
				tables, ok := built.tables.Fingerprint()
				return f.Fingerprint() + tables, ok
			}
			fd.checkOpenRelay(f, &p)
			fd.clients = p.Clients
		}
	}
	if err != nil {
		fd.fatalErrors = append(fd.fatalErrors, locateError(f, err)...)
	}
	if m.resolver != nil {
		m.resolver.Close()
	}
}

// checkOpenRelay records the listeners that are open relays under the policy.
func (fd *dryRunResult) checkOpenRelay(f *config.File, p *smtp.Policy) {
	for _, l := range f.Listeners {
		if warning := relaycheck.OpenRelayWarning(f, p.Clients, &l); warning != "" {
			fd.openRelays[l.Name] = warning
		}
	}
}

// holdWarnings returns warnings about holds that end in a refusal.
func (fd *dryRunResult) holdWarnings(f *config.File) []strict.Finding {
	if fd.clients == nil {
		return nil
	}
	return relaycheck.HoldWarnings(f, fd.clients)
}

// locateError converts err to errors with a position in the file. An error without one is located by the
// router that it names.
func locateError(f *config.File, err error) strict.ConfigErrors {
	if errs, ok := errors.AsType[strict.ConfigErrors](err); ok {
		return errs
	}
	path := ""
	if routerErr, ok := errors.AsType[*route.RouterError](err); ok {
		for i := range f.Routers {
			if f.Routers[i].Name == routerErr.Router {
				path = "routers[" + strconv.Itoa(i) + "]"
			}
		}
	}
	if errs, ok := errors.AsType[strict.ConfigErrors](f.ErrorAt(path, err.Error())); ok {
		return errs
	}
	return strict.ConfigErrors{{File: f.Path(), Line: 1, Column: 1, Message: err.Error()}}
}

// checkKeyPair loads a certificate and key and records any problem. Empty files are only a warning, since a
// configuration may be checked before its certificates exist.
func (fd *dryRunResult) checkKeyPair(f *config.File, path, cert, key string) (pair tls.Certificate, ok bool) {
	if cert == "" || f.HasStandIn(path+".key") || f.HasStandIn(path+".cert") || fd.warnIfEmpty(cert) || fd.warnIfEmpty(key) {
		return pair, false
	}
	pair, err := textfile.LoadKeyPair(cert, key)
	if err != nil {
		fd.fatalErrors = append(fd.fatalErrors, locateError(f, f.ErrorAt(path+".cert", err.Error()))...)
		return pair, false
	}
	if err := tlsutil.CheckValidity(pair.Leaf, time.Now()); err != nil {
		fd.deferredErrors = append(fd.deferredErrors, locateError(f, f.ErrorAt(path+".cert", cert+": "+err.Error()))...)
	}
	return pair, true
}

// warnIfEmpty reports whether a file is empty, and records a warning once per file.
func (fd *dryRunResult) warnIfEmpty(path string) bool {
	info, err := os.Stat(path)
	if err != nil || info.Size() > 0 {
		return false
	}
	warning := strict.Warningf("", "%s is empty; the node cannot start until it contains a valid certificate or key", path)
	if !slices.Contains(fd.emptyFiles, warning) {
		fd.emptyFiles = append(fd.emptyFiles, warning)
	}
	return true
}

// checkClusterTLS checks the node's cluster certificate, the CA and the CA key.
func (fd *dryRunResult) checkClusterTLS(f *config.File) {
	if f.HasStandIn("cluster.tls") {
		return
	}
	t := f.Cluster.TLS
	pair, ok := fd.checkKeyPair(f, "cluster.tls", t.Cert, t.Key)
	if fd.warnIfEmpty(t.CA) {
		return
	}
	roots, err := textfile.LoadRoots(t.CA)
	if err == nil {
		_, err = pki.ReadCertificate(t.CA)
	}
	if err != nil {
		fd.fatalErrors = append(fd.fatalErrors, locateError(f, f.ErrorAt("cluster.tls.ca", err.Error()))...)
		return
	}
	if ok {
		_, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}, CurrentTime: pair.Leaf.NotAfter})
		if err != nil {
			fd.deferredErrors = append(fd.deferredErrors,
				locateError(f, f.ErrorAt("cluster.tls.cert",
					fmt.Sprintf("%s is not signed by the cluster CA %s, so the other members will reject this node", t.Cert, t.CA)))...)
		}
	}
	if t.CAKey != "" && !fd.warnIfEmpty(t.CAKey) {
		if _, err := pki.LoadAuthority(t.CA, t.CAKey); err != nil {
			fd.deferredErrors = append(fd.deferredErrors, locateError(f, f.ErrorAt("cluster.tls.ca_key", err.Error()))...)
		}
	}
}
