package tlsutil

import (
	"crypto/x509"
	"fmt"
	"time"
)

// clockTolerance allows for a new certificate whose issuer's clock is ahead of ours.
const clockTolerance = 5 * time.Minute

// CheckValidity returns an error if the certificate has expired or is not valid yet. Intermediate certificates are not
// checked, because a peer may build another chain.
func CheckValidity(leaf *x509.Certificate, now time.Time) error {
	switch {
	case now.After(leaf.NotAfter):
		return fmt.Errorf("the certificate expired on %s", leaf.NotAfter.Format(time.DateOnly))
	case now.Add(clockTolerance).Before(leaf.NotBefore):
		return fmt.Errorf("the certificate is not valid until %s", leaf.NotBefore.Format(time.RFC3339))
	}
	return nil
}
