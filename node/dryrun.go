package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"quorumta/delivery/route"
	"quorumta/internal/config"
	"quorumta/internal/system/textfile"
	"quorumta/node/keys/authority"
	"quorumta/node/rules"
	"quorumta/smtp"
)

// findings are the results of dryRun.
type findings struct {
	// fatal errors prevent the node from starting.
	fatal config.Faults
	// later errors let the node start but make mail fail.
	later config.Faults
	// empty has warnings about empty files, and open about an open relay.
	empty, open []string
}

// dryRun builds from f what a node would build, with the same functions, and discards it. It opens no listener
// and contacts no server.
func dryRun(f *config.File) findings {
	x := findings{}
	x.checkRules(f)
	x.checkClusterTLS(f)
	x.checkKeyPair(f, "tls", f.TLS.Cert, f.TLS.Key)
	for i, c := range f.Certificates {
		x.checkKeyPair(f, "certificates["+strconv.Itoa(i)+"]", c.Cert, c.Key)
	}
	x.later = append(x.later, rules.Later(f)...)
	return x
}

// checkRules compiles the delivery rules and the policy, and checks for an open relay.
func (x *findings) checkRules(f *config.File) {
	var m ruleBuilder
	around := buildEnv{log: slog.New(slog.DiscardHandler), meter: func(string) metric.Meter { return noop.Meter{} }}
	made, err := m.build(f, around)
	if err == nil {
		defer made.discard()
		var p smtp.Policy
		if p, err = compilePolicy(f); err == nil {
			all, _ := p.Rcpt.(smtp.Rules)
			x.open = rules.Open(f, all)
		}
	}
	if err != nil {
		x.fatal = append(x.fatal, locateError(f, err)...)
	}
	if m.resolver != nil {
		m.resolver.Close()
	}
}

// locateError converts err to faults with a position in the file. An error without one is located by the
// router that it names.
func locateError(f *config.File, err error) config.Faults {
	var faults config.Faults
	if errors.As(err, &faults) {
		return faults
	}
	path := ""
	if bad, ok := errors.AsType[*route.RouterError](err); ok {
		for i := range f.Routers {
			if f.Routers[i].Name == bad.Router {
				path = "routers[" + strconv.Itoa(i) + "]"
			}
		}
	}
	if errors.As(f.Fault(path, err.Error()), &faults) {
		return faults
	}
	return config.Faults{{File: f.Path(), Line: 1, Column: 1, What: err.Error()}}
}

// checkKeyPair loads a certificate and key and records any problem. Empty files are only a warning, since a
// configuration may be checked before its certificates exist.
func (x *findings) checkKeyPair(f *config.File, path, cert, key string) (pair tls.Certificate, ok bool) {
	if cert == "" || x.warnIfEmpty(cert) || x.warnIfEmpty(key) {
		return pair, false
	}
	pair, err := textfile.KeyPair(cert, key)
	if err != nil {
		x.fatal = append(x.fatal, locateError(f, f.Fault(path+".cert", err.Error()))...)
		return pair, false
	}
	if end := pair.Leaf.NotAfter; time.Now().After(end) {
		x.later = append(x.later, locateError(f, f.Fault(path+".cert", cert+": the certificate expired on "+end.Format(time.DateOnly)))...)
	}
	return pair, true
}

// warnIfEmpty reports whether a file is empty, and records a warning once per file.
func (x *findings) warnIfEmpty(path string) bool {
	info, err := os.Stat(path)
	if err != nil || info.Size() > 0 {
		return false
	}
	what := path + " is empty; the node cannot start until it contains a valid certificate or key"
	for _, told := range x.empty {
		if told == what {
			return true
		}
	}
	x.empty = append(x.empty, what)
	return true
}

// checkClusterTLS checks the node's cluster certificate, the CA and the CA key.
func (x *findings) checkClusterTLS(f *config.File) {
	t := f.Cluster.TLS
	pair, ok := x.checkKeyPair(f, "cluster.tls", t.Cert, t.Key)
	if x.warnIfEmpty(t.CA) {
		return
	}
	roots, err := textfile.Roots(t.CA)
	if err == nil {
		_, err = authority.ReadCertificate(t.CA)
	}
	if err != nil {
		x.fatal = append(x.fatal, locateError(f, f.Fault("cluster.tls.ca", err.Error()))...)
		return
	}
	if ok {
		_, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}, CurrentTime: pair.Leaf.NotAfter})
		if err != nil {
			x.later = append(x.later, locateError(f, f.Fault("cluster.tls.cert", fmt.Sprintf("%s is not signed by the cluster CA %s, so the other members will reject this node", t.Cert, t.CA)))...)
		}
	}
	if t.CAKey != "" && !x.warnIfEmpty(t.CAKey) {
		if _, err := authority.Load(t.CA, t.CAKey); err != nil {
			x.later = append(x.later, locateError(f, f.Fault("cluster.tls.ca_key", err.Error()))...)
		}
	}
}
