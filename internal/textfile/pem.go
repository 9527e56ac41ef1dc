package textfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
)

// ReadPEM reads a PEM file and separates blocks that were concatenated without a newline.
func ReadPEM(path string) ([]byte, error) {
	text, err := Read(path)
	if err != nil {
		return nil, err
	}
	return DecodePEM(text), nil
}

// DecodePEM is like ReadPEM for content that has already been read.
func DecodePEM(raw []byte) []byte {
	return bytes.ReplaceAll(Decode(raw), []byte("----------BEGIN "), []byte("-----\n-----BEGIN "))
}

// LoadKeyPair loads a certificate chain and its private key. The error names the faulty file and suggests a fix.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadPEM(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadPEM(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err == nil {
		return pair, nil
	}
	if cause := checkHasCertificate(cert); cause != nil {
		return pair, fmt.Errorf("%s: %w", certFile, cause)
	}
	if cause := checkHasPrivateKey(key); cause != nil {
		return pair, fmt.Errorf("%s: %w", keyFile, cause)
	}
	if n := matchingCertPosition(cert, key); n > 1 {
		return pair, fmt.Errorf("%s: the key %s matches certificate number %d in this file; put that certificate first, followed by the intermediate certificates", certFile, keyFile, n)
	}
	return pair, fmt.Errorf("cannot use the certificate %s with the key %s: %w", certFile, keyFile, err)
}

// LoadRoots loads a PEM file of trusted CA certificates.
func LoadRoots(path string) (*x509.CertPool, error) {
	text, err := ReadPEM(path)
	if err != nil {
		return nil, err
	}
	if cause := checkHasCertificate(text); cause != nil {
		return nil, fmt.Errorf("%s: %w", path, cause)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s: the file contains no valid certificate", path)
	}
	return pool, nil
}

// pemBlocks returns all PEM blocks in text.
func pemBlocks(text []byte) []*pem.Block {
	var list []*pem.Block
	for {
		var b *pem.Block
		b, text = pem.Decode(text)
		if b == nil {
			return list
		}
		list = append(list, b)
	}
}

// matchingCertPosition returns the one-based position of the certificate that matches key, or 0 if none does.
func matchingCertPosition(cert, key []byte) int {
	number := 0
	for _, b := range pemBlocks(cert) {
		if b.Type != "CERTIFICATE" {
			continue
		}
		number++
		if _, err := tls.X509KeyPair(pem.EncodeToMemory(b), key); err == nil {
			return number
		}
	}
	return 0
}

// checkHasCertificate returns nil if text contains a PEM certificate, and otherwise an error that explains
// what it contains instead.
func checkHasCertificate(text []byte) error {
	cause := "the file contains no PEM certificate"
	for _, b := range pemBlocks(text) {
		switch {
		case b.Type == "CERTIFICATE":
			return nil
		case strings.HasSuffix(b.Type, "PRIVATE KEY"):
			cause = "the file contains a private key but no certificate: check whether cert and key are swapped"
		case strings.HasSuffix(b.Type, "CERTIFICATE REQUEST"):
			cause = "the file contains a certificate signing request: use the certificate that the CA issued for it"
		case b.Type == "PKCS7":
			cause = "the file is in PKCS #7 format: extract the certificates with openssl pkcs7 -print_certs -in FILE -out FILE.pem"
		}
	}
	if _, err := x509.ParseCertificate(text); err == nil {
		cause = "the file is in DER format: convert it with openssl x509 -inform der -in FILE -out FILE.pem"
	}
	return errorWithPEMHint(text, cause)
}

// checkHasPrivateKey returns nil if text contains an unencrypted PEM private key, and otherwise an error that
// explains the problem.
func checkHasPrivateKey(text []byte) error {
	cause := "the file contains no PEM private key"
	for _, b := range pemBlocks(text) {
		switch {
		case b.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(b.Headers["Proc-Type"], "ENCRYPTED"):
			return errors.New("the private key is encrypted, which is not supported: remove the passphrase with openssl pkey -in FILE -out FILE.key")
		case strings.HasSuffix(b.Type, "PRIVATE KEY"):
			return nil
		case b.Type == "CERTIFICATE":
			cause = "the file contains a certificate but no private key: check whether cert and key are swapped"
		}
	}
	return errorWithPEMHint(text, cause)
}

// errorWithPEMHint returns cause as an error. Unless it already has a hint, which follows a colon, one is added for
// damaged or binary files.
func errorWithPEMHint(text []byte, cause string) error {
	if strings.Contains(cause, ":") {
		return errors.New(cause)
	}
	switch {
	case bytes.Contains(text, []byte("-----BEGIN ")):
		cause += ": a BEGIN line has no matching END line, or the data between them is corrupt"
	case len(text) > 0 && text[0] == 0x30 && len(EncodingErrors(text, "")) > 0: // ASN.1
		cause += ": convert a .p12 or .pfx file with openssl pkcs12 -nodes -in FILE -out FILE.pem, or a DER key with openssl pkey -inform der"
	}
	return errors.New(cause)
}
