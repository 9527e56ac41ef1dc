package clustercmd

import (
	"context"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"quorumta/admin/api"
	"quorumta/cmd/quorumta/cli"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
	"quorumta/mail"
	"quorumta/node/pki"
)

// The values of api.Access.Kind.
const (
	kindCertificate = "certificate"
	kindToken       = "token"
)

// exists reports whether there is a file of any type at path.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// requireAbsent returns an error if the directory intended for new credentials exists.
func requireAbsent(dir string) error {
	if exists(dir) {
		return fmt.Errorf("%s already exists; choose a different --dir", dir)
	}
	return nil
}

// newKey generates a private key and returns it with its public key in PKIX DER form. It fails if dir, the
// directory intended for the credentials, already exists.
func newKey(dir string) (key *ecdsa.PrivateKey, public []byte, err error) {
	if err := requireAbsent(dir); err != nil {
		return nil, nil, err
	}
	key, err = pki.NewKey()
	if err != nil {
		return nil, nil, err
	}
	public, err = x509.MarshalPKIXPublicKey(&key.PublicKey)
	return key, public, err
}

// writeCredentials creates a directory for use with --credentials. It contains the CA certificate and either a
// client certificate with its key or, if key is nil, a token.
func writeCredentials(dir string, a *api.Access, key *ecdsa.PrivateKey) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("cannot write the credentials for %s: %w", a.Name, err)
	}
	err := os.WriteFile(filepath.Join(dir, "ca.pem"), []byte(a.CA), 0o644)
	if key == nil {
		return errors.Join(err, fileutil.CreateSynced(filepath.Join(dir, cli.TokenFile), []byte(a.Token+"\n")))
	}
	return errors.Join(err, os.WriteFile(filepath.Join(dir, "admin.pem"), []byte(a.Certificate), 0o644),
		pki.WriteKey(filepath.Join(dir, "admin.key"), key))
}

// credentials describes a directory that writeCredentials has created.
type credentials struct {
	kind string
	// hash identifies the grant: it is the SHA-256 of the token's secret or of the certificate's public key.
	hash  [sha256.Size]byte
	roots *x509.CertPool
	// certificate is nil for a token.
	certificate *x509.Certificate
}

// readCredentials reads a directory as --credentials does, so a token takes precedence over a certificate.
func readCredentials(dir string) (credentials, error) {
	roots, err := textfile.LoadRoots(filepath.Join(dir, "ca.pem"))
	if err != nil {
		return credentials{}, err
	}
	if text, err := textfile.Read(filepath.Join(dir, cli.TokenFile)); err == nil {
		secret, err := api.ParseAccessToken(string(text))
		return credentials{kindToken, sha256.Sum256(secret), roots, nil}, err
	}
	pair, err := textfile.LoadKeyPair(filepath.Join(dir, "admin.pem"), filepath.Join(dir, "admin.key"))
	if err != nil {
		return credentials{}, err
	}
	return credentials{kindCertificate, sha256.Sum256(pair.Leaf.RawSubjectPublicKeyInfo), roots, pair.Leaf}, nil
}

// compare returns an error unless c works and is what q requests. a is the cluster's grant for c, or nil. The
// validity period is not compared.
func (c credentials) compare(a *api.Access, kind string, q api.AccessRequest) error {
	if a == nil {
		return fmt.Errorf("its %s has expired, has been revoked or belongs to another cluster", c.kind)
	}
	var applications []string
	for _, text := range q.Applications {
		application, err := mail.ParseApplication(text)
		if err != nil {
			return err
		}
		applications = append(applications, application.String())
	}
	slices.Sort(applications)
	allow := slices.Compact(slices.Sorted(slices.Values(q.Allow)))
	if c.kind != kind || a.Name != q.Name || a.Role != q.Role || !slices.Equal(a.Allow, allow) || !slices.Equal(a.Applications, slices.Compact(applications)) {
		return fmt.Errorf("it has a %s that gives %s the %s role%s", c.kind, a.Name, api.RoleName(a.Role), describeApplicationLimit(a))
	}
	// The credentials must belong to the cluster's current CA.
	block, _ := pem.Decode([]byte(a.CA))
	if block == nil {
		return errors.New("the node did not send the cluster's CA certificate")
	}
	ca, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return err
	}
	_, err = ca.Verify(x509.VerifyOptions{Roots: c.roots, CurrentTime: ca.NotBefore})
	if err != nil || (c.certificate != nil && c.certificate.CheckSignatureFrom(ca) != nil) {
		return errors.New("it was written for a CA that the cluster has replaced")
	}
	return nil
}

// findGrant returns the grant for the credentials in dir. It fails unless they work and are what q requests.
func findGrant(ctx context.Context, client *api.Client, dir, kind string, q api.AccessRequest) (*api.Access, error) {
	c, err := readCredentials(dir)
	if err != nil {
		return nil, differentCredentialsError(dir, err)
	}
	a, err := client.FindAccess(ctx, c.hash[:], c.kind == kindToken)
	if err != nil {
		return nil, fmt.Errorf("cannot check the credentials in %s: %w", dir, err)
	}
	if err := c.compare(a, kind, q); err != nil {
		return nil, differentCredentialsError(dir, err)
	}
	return a, nil
}

// differentCredentialsError returns the error of --ensure for a directory with other content than requested.
func differentCredentialsError(dir string, reason error) error {
	return fmt.Errorf("%s already exists and differs from the request: %w; choose a different --dir", dir, reason)
}

// verifyGrant implements --ensure for a directory that exists.
func verifyGrant(ctx context.Context, t *cli.Target, s cli.Streams, dir, kind string, q api.AccessRequest) error {
	find := func(client *api.Client, ctx context.Context) (grantResult, error) {
		a, err := findGrant(ctx, client, dir, kind, q)
		return grantResult{a, cli.ResultIfChanged(false)}, err
	}
	return cli.RunChangeQuery(ctx, t, s, find, func(a grantResult) error {
		_, err := fmt.Fprintln(s.Out, cli.UnchangedPrefix, describeGrant(a.Access, time.RFC3339))
		return err
	})
}
