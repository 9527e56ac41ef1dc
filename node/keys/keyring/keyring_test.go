package keyring

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"quorumta/cluster/control"
	"quorumta/node/keys/authority"
)

// issued is a CA in a folder of its own, with a certificate for n1.
func issued(t *testing.T) (dir string, ca *authority.Authority, pair tls.Certificate) {
	t.Helper()
	dir = t.TempDir()
	ca, err := authority.New(time.Now())
	if err == nil {
		err = errors.Join(ca.Save(dir), ca.Issue(dir, control.Certificate{Name: "n1"}, nil, time.Now()))
	}
	if err != nil {
		t.Fatal(err)
	}
	if pair, err = tls.LoadX509KeyPair(filepath.Join(dir, "n1.pem"), filepath.Join(dir, "n1.key")); err != nil {
		t.Fatal(err)
	}
	return dir, ca, pair
}

// What the cluster gave counts, also after a restart, until the configuration has another
// certificate.
func TestClusterIssuedCredentialsTakePrecedence(t *testing.T) {
	dir, _, configured := issued(t)
	data := t.TempDir()
	open := func() *Ring {
		t.Helper()
		r, err := Open(data, filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca.key"))
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	r := open()
	if r.InPlaceOf(&configured) != &configured || !r.Signs() {
		t.Error("the configuration does not count")
	}
	if err := r.Adopt("", "", ""); err == nil {
		t.Error("a certificate is taken whose key nobody drew")
	}
	der, err := r.Begin()
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.ParsePKIXPublicKey(der)
	if err != nil {
		t.Fatal(err)
	}
	ca, err := authority.New(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.Sign(public, control.Certificate{Name: "n1", Incarnation: "i"}, []string{"n1"}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	key, err := ca.KeyPEM()
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Adopt(string(cert)[10:], string(ca.PEM()), string(key)); err == nil {
		t.Error("a damaged certificate is taken")
	}
	if err := r.Adopt(string(cert), string(ca.PEM()), string(key)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if got := r.InPlaceOf(&configured); control.ReadCertificate(got.Leaf).Incarnation != "i" {
			t.Error("the certificate that was given does not count")
		}
		if signer, err := r.Signer(); err != nil || !bytes.Equal(signer.DER(), ca.DER()) {
			t.Errorf("the new CA does not sign: %v", err)
		}
		r = open()
	}
	if info, err := os.Stat(filepath.Join(data, File)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("who may read it: %v, %v", info.Mode(), err)
	}
	_, _, other := issued(t)
	if r.InPlaceOf(&other) != &other {
		t.Error("a certificate that an operator has installed since does not count")
	}
	if err := os.WriteFile(filepath.Join(data, File), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(data, "", ""); err == nil {
		t.Error("a damaged file is passed over")
	}
	if _, err := (&Ring{}).Signer(); !errors.Is(err, ErrNoKey) {
		t.Errorf("without a key: %v", err)
	}
}

// A renewed certificate counts, and who signs stays as it was.
func TestRenewedCertificateCounts(t *testing.T) {
	dir, ca, configured := issued(t)
	data := t.TempDir()
	r, err := Open(data, filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	shown := r.InPlaceOf(&configured)
	key, err := authority.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.Sign(&key.PublicKey, control.Certificate{Name: "n1", Incarnation: "i"}, []string{"n1"}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	_, foreign, _ := issued(t)
	if err := r.Renew(shown.Leaf, key, string(cert), string(foreign.PEM())); !errors.Is(err, ErrChanged) {
		t.Errorf("a certificate of another CA: %v", err)
	}
	if err := r.Renew(shown.Leaf, key, string(cert), string(ca.PEM())); err != nil {
		t.Fatal(err)
	}
	if err := r.Renew(shown.Leaf, key, string(cert), string(ca.PEM())); !errors.Is(err, ErrChanged) {
		t.Errorf("a renewal of a certificate that does not count any more: %v", err)
	}
	if r, err = Open(data, filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca.key")); err != nil {
		t.Fatal(err)
	}
	if control.ReadCertificate(r.InPlaceOf(&configured).Leaf).Incarnation != "i" || !r.Signs() {
		t.Error("after a restart the renewed certificate does not count, or the node does not sign")
	}
	if signer, err := r.Signer(); err != nil || !bytes.Equal(signer.DER(), ca.DER()) {
		t.Errorf("who signs: %v", err)
	}
	certFile, keyFile := filepath.Join(dir, "n1.pem"), filepath.Join(dir, "n1.key")
	old, err := os.ReadFile(certFile)
	if err != nil || r.Finish(certFile, keyFile) {
		t.Errorf("nothing was cut off: %v", err)
	}
	installed := func() {
		t.Helper()
		if pair, err := tls.LoadX509KeyPair(certFile, keyFile); err != nil || control.ReadCertificate(pair.Leaf).Incarnation != "i" {
			t.Errorf("what was installed: %v", err)
		}
	}
	if _, err := r.Install(filepath.Join(dir, "away", "n1.pem"), keyFile); err == nil {
		t.Error("a certificate was written where no folder is")
	}
	if _, err := tls.LoadX509KeyPair(certFile, keyFile); err != nil {
		t.Errorf("the certificate cannot be replaced, and the key was: %v", err)
	}
	if _, err := r.Install(certFile, keyFile); err != nil {
		t.Fatal(err)
	}
	installed()
	if err := os.WriteFile(certFile, old, 0o600); err != nil { // as where the power failed between the two
		t.Fatal(err)
	}
	if !r.Finish(certFile, keyFile) {
		t.Error("it was cut off, and does not go on")
	}
	installed()
}

// A damaged file does not keep a node from its start: the configuration has a certificate, too.
func TestADamagedRing(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, File), []byte(`{"certificate":"-----BE`), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := Open(dir, "ca.pem", "ca.key")
	if !errors.Is(err, ErrDamaged) || r == nil || !r.Signs() {
		t.Errorf("Open() = %+v, %v; want a signing Ring and ErrDamaged", r, err)
	}
}
