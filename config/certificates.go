package config

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"quorumta/config/strict"
	"quorumta/internal/textfile"
	"quorumta/internal/textutil"
)

// Certificate is an additional listener certificate. It is presented to clients that request one of its names
// (SNI, RFC 6066, section 3).
type Certificate struct {
	Name string `yaml:"name" type:"name" required:"true" show:"shown" doc:"Name by which ~listeners[].certificate~ refers to this certificate"`
	Cert string `yaml:"cert" required:"true" path:"file" missing:"a certificate requires both \"cert\" and \"key\"" doc:"PEM file with the certificate, followed by its intermediate certificates" hint:"for example: {name: partners, cert: partners.pem, key: partners.key}"`
	Key  string `yaml:"key" required:"true" path:"file secret" missing:"a certificate requires both \"cert\" and \"key\"" doc:"Private key for the certificate. The file must have mode 0600" hint:"for example: {name: partners, cert: partners.pem, key: partners.key}"`
}

// checkCertificates validates the additional certificates and the listeners' references to them.
func (c *checker) checkCertificates() {
	names := map[string]bool{}
	for i, x := range c.file.Certificates {
		path := "certificates[" + strconv.Itoa(i) + "]"
		c.checkUniqueName(path, x.Name, names)
		if x.Cert == "" || x.Key == "" {
			continue
		}
		c.checkCertificateFile(path+".cert", x.Cert)
		c.checkCertificateFile(path+".key", x.Key)
	}
	c.checkACME(names)
	for i, l := range c.file.Listeners {
		if l.Certificate != "" && !names[l.Certificate] {
			c.errorAt("listeners["+strconv.Itoa(i)+"].certificate", "unknown certificate "+l.Certificate,
				"use a name defined under certificates or acme.certificates")
		}
	}
}

// checkFile reports a file that does not exist. If the configuration path ends in "key" or "key_file", it also reports a
// file that other users can access.
func (c *checker) checkFile(path, name string) {
	if info, err := os.Stat(name); err != nil {
		c.errorAt(path, "cannot read "+name, strict.PathHint(err))
	} else if strings.HasSuffix(strings.TrimSuffix(path, "_file"), "key") && textfile.IsExposed(info) {
		hint := "restrict it with chmod 600"
		if c.file.User != "" { // the node must still be able to read it
			hint = fmt.Sprintf("restrict it to the node's user: chown %s %s && chmod 600 %[2]s", c.file.User, textutil.ShellQuote(name))
		}
		c.errorAt(path, fmt.Sprintf("%s is accessible to other users (mode %o)", name, info.Mode().Perm()), hint)
	}
}

// hasCertificate reports whether a certificate with the given name is configured. The empty name refers to the
// tls section.
func (f *File) hasCertificate(name string) bool {
	return (name == "" && f.TLS.Cert != "") || f.ACME.HasCertificate(name) ||
		slices.ContainsFunc(f.Certificates, func(x Certificate) bool { return x.Name == name })
}

// checkCertificateFile is checkFile for a certificate or key that a running node has in memory.
func (c *checker) checkCertificateFile(path, name string) {
	errorCount := len(c.Errors)
	c.checkFile(path, name)
	if c.nodeIsRunning {
		c.file.certificateErrors = append(c.file.certificateErrors, c.Errors[errorCount:]...)
		c.Errors = c.Errors[:errorCount]
	}
}

// CertificateErrors returns the errors that Options.NodeIsRunning has tolerated. They would keep the node from starting.
func CertificateErrors(f *File) strict.ConfigErrors { return f.certificateErrors }
