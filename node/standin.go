package node

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"math/big"
	"os"
	"path/filepath"
	"time"

	"quorumta/config"
)

// createStandIns writes the stand-ins to dir, which the caller removes afterward.
func createStandIns(dir string) (*config.StandIns, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048) // the one kind of key that TLS, DKIM and ARC all accept
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now(), NotAfter: time.Now().AddDate(1, 0, 0)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})...)
	s := &config.StandIns{Table: filepath.Join(dir, "table"), PEM: filepath.Join(dir, "key.pem"), Dir: filepath.Join(dir, "empty")}
	return s, errors.Join(os.WriteFile(s.Table, []byte("# no entries\n"), 0o600), os.WriteFile(s.PEM, text, 0o600), os.Mkdir(s.Dir, 0o700))
}
