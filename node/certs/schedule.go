package certs

import (
	"context"
	"encoding/pem"
	"slices"
	"strings"
	"time"

	"quorumta/cluster/control"
	"quorumta/config/value"
)

// directoryBlock is the type of the PEM block that follows a stored certificate and names the directory of its
// CA. Older versions ignore it.
const directoryBlock = "ACME DIRECTORY"

// withDirectory returns a key and certificate in PEM, followed by the directory of their CA.
func withDirectory(text []byte, directory string) []byte {
	return slices.Concat(text, pem.EncodeToMemory(&pem.Block{Type: directoryBlock, Bytes: []byte(directory)}))
}

// directoryOf returns the directory that withDirectory added to text, or "".
func directoryOf(text []byte) string {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == directoryBlock {
			return string(block.Bytes)
		}
	}
	return ""
}

// namesLabel returns the sorted names of a certificate, as its item label.
func namesLabel(x value.ACMECertificate) string {
	return strings.Join(slices.Sorted(slices.Values(x.Names)), " ")
}

// state returns a copy of the state of the named certificate.
func (k *ACMEManager) state(name string) certState {
	k.mu.Lock()
	defer k.mu.Unlock()
	return *k.states[name]
}

// isOrderer reports whether this node places the orders. That is the leader of the control group or, in place of
// a witness, which lacks the files of the configuration, the first live full node.
func (k *ACMEManager) isOrderer() bool {
	m := k.o.Node.Map()
	isWitness := func(name string) bool { x, _ := m.Member(name); return x.Witness }
	orderer := k.o.Node.Leader(0)
	if isWitness(orderer) {
		orderer = ""
		for _, x := range k.o.Node.Nodes() {
			if x.Alive && !isWitness(x.Name) && (orderer == "" || x.Name < orderer) {
				orderer = x.Name
			}
		}
	}
	return orderer == k.o.Node.Name()
}

// maintain orders a certificate if that is due. It also refreshes the CA's renewal advice, and records the CA of a
// stored certificate that lacks one.
func (k *ACMEManager) maintain(ctx context.Context, settings *value.ACME, wanted value.ACMECertificate) {
	current := k.state(wanted.Name)
	// itemNumber is 0 until the cluster has stored a certificate.
	if current.itemNumber != 0 && current.directory == settings.Directory && !time.Now().Before(current.renewalInfo.nextQueryAt) {
		k.refreshRenewalInfo(ctx, settings, wanted.Name, &current)
	}
	switch {
	case k.isOrderDue(wanted, settings.Directory, k.o.Node.Now()):
		k.runOrder(ctx, settings, wanted)
	case current.itemNumber != 0 && current.directory == "":
		if err := k.recordDirectory(ctx, wanted.Name, settings.Directory); err != nil {
			k.o.Log.Warn("failed to record the CA of an ACME certificate; retrying later", "name", wanted.Name, "error", err)
		}
	}
}

// recordDirectory attributes a certificate that an older version has stored to the configured CA, so that a later
// change of the CA is noticed.
func (k *ACMEManager) recordDirectory(ctx context.Context, name, directory string) error {
	x := k.o.Node.Map().NewestItem(certificateItem + name)
	text, err := k.o.Node.Content(ctx, x)
	if err != nil || directoryOf(text) != "" {
		return err
	}
	return k.o.Node.StoreItem(ctx, control.Item{Name: x.Name, Label: x.Label, By: k.o.Node.Name()}, withDirectory(text, directory), x.Number, 1)
}

// refreshRenewalInfo asks the CA when to renew the named certificate, whose state is h.
func (k *ACMEManager) refreshRenewalInfo(ctx context.Context, settings *value.ACME, name string, h *certState) {
	a, err := h.renewalInfo.refresh(ctx, settings, h.pair.Leaf, time.Now())
	switch {
	case ctx.Err() != nil:
		return
	case err != nil:
		k.o.Log.Warn("failed to fetch the renewal information of an ACME certificate; keeping the current schedule", "name", name, "error", err)
	case !a.renewAt.IsZero() && !a.renewAt.Equal(h.renewalInfo.renewAt):
		k.o.Log.Info("the ACME server suggests a renewal time", "name", name, "at", a.renewAt, "explanation", a.explanation)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.states[name].renewalInfo = a
}

// isOrderDue reports whether a certificate is missing, has other names, comes from another CA, or is due for
// renewal: at the time that the CA suggests, or else when a third of its lifetime is left. It is false during a
// backoff. now is the cluster's time.
func (k *ACMEManager) isOrderDue(wanted value.ACMECertificate, directory string, now time.Time) bool {
	current := k.state(wanted.Name)
	if time.Now().Before(current.retryAt) {
		return false
	}
	if current.itemNumber == 0 || current.names != namesLabel(wanted) || (current.directory != "" && current.directory != directory) {
		return true
	}
	leaf := current.pair.Leaf
	lifetime := leaf.NotAfter.Sub(leaf.NotBefore)
	margin := lifetime / 3
	if at := current.renewalInfo.renewAt; !at.IsZero() {
		if !now.Before(at) && time.Since(current.advisedRenewalAt) >= min(minEarlyRenewalInterval, lifetime/3) {
			return true
		}
		margin = lifetime / 5 // whatever the CA suggests, renew before the alert, which ExpiryWarningPeriod schedules
	}
	// To a clock that is ahead, every new certificate looks expired. Ordering again at once would exhaust the
	// CA's rate limit for days.
	return leaf.NotAfter.Sub(now) < margin && time.Since(current.renewedAt) >= lifetime/3
}

// ExpiryWarningPeriod returns how long before its expiry a certificate with the given validity raises an alert. It is
// short enough for a renewal to be overdue by then.
func ExpiryWarningPeriod(notBefore, notAfter time.Time) time.Duration {
	return max(time.Second, min(14*24*time.Hour, notAfter.Sub(notBefore)/6))
}
