package testenv

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestChainVerifiesInVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := NewCA(t)
		intermediate := NewCert(t, CertSpec{CommonName: "intermediate", CA: true, Issuer: root})
		issued := intermediate.Issue(t, "mx.example", "192.0.2.1")
		pair, err := tls.LoadX509KeyPair(issued.Files(t))
		if err != nil || len(pair.Certificate) != 2 {
			t.Fatalf("loaded %d certificates, want 2: %v", len(pair.Certificate), err)
		}
		presented := x509.NewCertPool()
		presented.AppendCertsFromPEM(issued.CertPEM)
		for name, want := range map[string]bool{"mx.example": true, "192.0.2.1": true, "other.example": false} {
			_, err := pair.Leaf.Verify(x509.VerifyOptions{DNSName: name, Roots: root.Pool(), Intermediates: presented})
			if (err == nil) != want {
				t.Errorf("%s: got error %v, want valid = %t", name, err, want)
			}
		}
	})
}

func TestExpiredCertificateWasOnceValid(t *testing.T) {
	end := time.Now().AddDate(0, 0, -2)
	c := NewCert(t, CertSpec{NotAfter: end})
	if _, err := c.Leaf.Verify(x509.VerifyOptions{Roots: c.Pool(), CurrentTime: end.Add(-time.Minute)}); err != nil {
		t.Error(err)
	}
	_, err := c.Leaf.Verify(x509.VerifyOptions{Roots: c.Pool()})
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); !ok || invalid.Reason != x509.Expired {
		t.Errorf("got %v, want an expired certificate", err)
	}
}
