package pki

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
)

// issued creates a CA in its own directory, with a certificate for n1.
func issued(t *testing.T) (dir string, ca *Authority, pair tls.Certificate) {
	t.Helper()
	dir = t.TempDir()
	ca, err := NewAuthority(time.Now())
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

// A cluster-issued certificate is used, even after a restart, until the configured certificate changes.
func TestClusterIssuedCredentialsTakePrecedence(t *testing.T) {
	dir, _, configured := issued(t)
	data := t.TempDir()
	open := func() *Keyring {
		t.Helper()
		r, err := OpenKeyring(data, filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca.key"))
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	r := open()
	if r.EffectiveCertificate(&configured) != &configured || !r.HasCAKey() {
		t.Error("a new Ring does not use the configured certificate and CA key")
	}
	if err := r.Activate("", "", ""); err == nil {
		t.Error("Adopt() without Begin succeeded, want an error")
	}
	der, err := r.GenerateNextKey()
	if err != nil {
		t.Fatal(err)
	}
	public, err := x509.ParsePKIXPublicKey(der)
	if err != nil {
		t.Fatal(err)
	}
	ca, err := NewAuthority(time.Now())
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
	if err := r.Activate(string(cert)[10:], string(ca.PEM()), string(key)); err == nil {
		t.Error("Adopt() with a damaged certificate succeeded, want an error")
	}
	if err := r.Activate(string(cert), string(ca.PEM()), string(key)); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if got := r.EffectiveCertificate(&configured); control.ReadCertificate(got.Leaf).Incarnation != "i" {
			t.Error("InPlaceOf() does not return the adopted certificate")
		}
		if signer, err := r.Signer(); err != nil || !bytes.Equal(signer.DER(), ca.DER()) {
			t.Errorf("Signer() returned error %v, want the new CA", err)
		}
		r = open()
	}
	if info, err := os.Stat(filepath.Join(data, CredentialsFile)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("file mode = %v, %v; want 0600", info.Mode(), err)
	}
	_, _, other := issued(t)
	if r.EffectiveCertificate(&other) != &other {
		t.Error("InPlaceOf() overrides a certificate that an operator installed later")
	}
	if err := os.WriteFile(filepath.Join(data, CredentialsFile), []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenKeyring(data, "", ""); err == nil {
		t.Error("Open() of a damaged file succeeded, want an error")
	}
	if _, err := (&Keyring{}).Signer(); !errors.Is(err, ErrNoCAKey) {
		t.Errorf("Signer() without a key = %v, want ErrNoKey", err)
	}
}

// TestRenewedCertificateIsUsedAndInstalled also checks that the signing CA is unchanged.
func TestRenewedCertificateIsUsedAndInstalled(t *testing.T) {
	dir, ca, configured := issued(t)
	data := t.TempDir()
	r, err := OpenKeyring(data, filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca.key"))
	if err != nil {
		t.Fatal(err)
	}
	presented := r.EffectiveCertificate(&configured)
	key, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := ca.Sign(&key.PublicKey, control.Certificate{Name: "n1", Incarnation: "i"}, []string{"n1"}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	_, foreign, _ := issued(t)
	if err := r.Renew(presented.Leaf, key, string(cert), string(foreign.PEM())); !errors.Is(err, errCertificateChanged) {
		t.Errorf("Renew() with another CA = %v, want ErrChanged", err)
	}
	if err := r.Renew(presented.Leaf, key, string(cert), string(ca.PEM())); err != nil {
		t.Fatal(err)
	}
	if err := r.Renew(presented.Leaf, key, string(cert), string(ca.PEM())); !errors.Is(err, errCertificateChanged) {
		t.Errorf("Renew() of a superseded certificate = %v, want ErrChanged", err)
	}
	if r, err = OpenKeyring(data, filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca.key")); err != nil {
		t.Fatal(err)
	}
	if control.ReadCertificate(r.EffectiveCertificate(&configured).Leaf).Incarnation != "i" || !r.HasCAKey() {
		t.Error("after a restart the renewed certificate is not used, or the node cannot sign")
	}
	if signer, err := r.Signer(); err != nil || !bytes.Equal(signer.DER(), ca.DER()) {
		t.Errorf("Signer() returned error %v, want the original CA", err)
	}
	certFile, keyFile := filepath.Join(dir, "n1.pem"), filepath.Join(dir, "n1.key")
	old, err := os.ReadFile(certFile)
	if err != nil || r.FinishInstall(certFile, keyFile) {
		t.Errorf("Finish() = true without an interrupted installation, or reading the certificate failed: %v", err)
	}
	installed := func() {
		t.Helper()
		if pair, err := tls.LoadX509KeyPair(certFile, keyFile); err != nil || control.ReadCertificate(pair.Leaf).Incarnation != "i" {
			t.Errorf("the installed files do not hold the renewed certificate (error %v)", err)
		}
	}
	if _, err := r.Install(filepath.Join(dir, "away", "n1.pem"), keyFile); err == nil {
		t.Error("Install() into a missing directory succeeded, want an error")
	}
	if _, err := tls.LoadX509KeyPair(certFile, keyFile); err != nil {
		t.Errorf("the key pair is unusable after a failed Install(): %v", err)
	}
	if _, err := r.Install(certFile, keyFile); err != nil {
		t.Fatal(err)
	}
	installed()
	if err := os.WriteFile(certFile, old, 0o600); err != nil { // simulate a power loss between the two files
		t.Fatal(err)
	}
	if !r.FinishInstall(certFile, keyFile) {
		t.Error("Finish() = false after an interrupted installation, want true")
	}
	installed()
}

// TestDamagedFileFallsBackToConfiguration checks that the node can still start with its configured
// certificate.
func TestDamagedFileFallsBackToConfiguration(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, CredentialsFile), []byte(`{"certificate":"-----BE`), 0o600); err != nil {
		t.Fatal(err)
	}
	r, err := OpenKeyring(dir, "ca.pem", "ca.key")
	if !errors.Is(err, ErrCredentialsDamaged) || r == nil || !r.HasCAKey() {
		t.Errorf("Open() = %+v, %v; want a signing Ring and ErrDamaged", r, err)
	}
}
