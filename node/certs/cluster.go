package certs

import (
	"errors"
	"log/slog"

	"quorumta/config"
	"quorumta/node/pki"
)

// LoadCluster loads the certificate that a node presents to the other members, and the keyring that holds its
// renewals.
func LoadCluster(f *config.File, log *slog.Logger) (*Certificate, *pki.Keyring, error) {
	settings := f.Cluster.TLS
	keyring, err := pki.OpenKeyring(f.DataDir, settings.CA, settings.CAKey)
	if errors.Is(err, pki.ErrCredentialsDamaged) {
		log.Error("stored cluster credentials are damaged; using the certificate from cluster.tls (issue a new one if other nodes reject it)", "error", err)
	} else if err != nil {
		return nil, nil, err
	}
	cert, err := Load(settings.Cert, settings.Key, log)
	if err != nil && keyring.FinishInstall(settings.Cert, settings.Key) {
		cert, err = Load(settings.Cert, settings.Key, log)
	}
	if err != nil {
		return nil, nil, err
	}
	cert.Substitute = keyring.EffectiveCertificate
	return cert, keyring, nil
}
