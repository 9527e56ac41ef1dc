package certs

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"quorumta/internal/lazyregexp"
	"quorumta/internal/textfile"
	"quorumta/internal/tlsutil"
)

// TSIGKey is a TSIG key (RFC 8945).
type TSIGKey struct{ name, algorithm, secret string }

// tsigAlgorithms lists the supported TSIG algorithms.
var tsigAlgorithms = []string{dns.HmacSHA1, dns.HmacSHA224, dns.HmacSHA256, dns.HmacSHA384, dns.HmacSHA512}

var (
	// oneLineKey matches "[ALGORITHM:]NAME:SECRET", the argument of nsupdate -y.
	oneLineKey = lazyregexp.New(`^(?:([\w.-]+):)?([\w.-]+):([\w+/=]+)$`)
	// stringOrComment matches a comment in the configuration of BIND or Knot. It also matches and captures a quoted
	// string or an unquoted value, since a secret may contain slashes.
	stringOrComment = lazyregexp.New(`("[^"]*"|'[^'\n]*'|\bsecret:?[ \t]+[\w+/=]+|[\w+=][\w+/=:]*)|(?:#|//).*|(?s:/\*.*?\*/)`)
	// These match the settings of a key in the configuration of BIND or Knot.
	keyName      = lazyregexp.New(`\bkey\s+"?([\w.-]+)"?\s*\{|\bid:\s*"?([\w.-]+)`)
	keyAlgorithm = lazyregexp.New(`(?:^|[\s{;])algorithm:?\s+"?([\w.-]+)`)
	keySecret    = lazyregexp.New(`(?m)(?:^|[\s{;])secret:?\s+(?:"([^"]*)"|'([^']*)'|([^;}\n]+(?:\n[\w+/= \t\r]*$)*))`)
)

// ReadTSIGKey reads a key as written by BIND's tsig-keygen or Knot's keymgr -t, or in the syntax of nsupdate -y.
func ReadTSIGKey(path string) (TSIGKey, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return TSIGKey{}, fmt.Errorf("cannot read the TSIG key: %w", err)
	}
	key, err := parseTSIGKey(string(text))
	if err != nil {
		return TSIGKey{}, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}

// parseTSIGKey parses the text of a key file. Errors do not quote it.
func parseTSIGKey(text string) (k TSIGKey, err error) {
	text = strings.TrimSpace(stringOrComment.ReplaceAllString(text, "$1"))
	if m := oneLineKey.FindStringSubmatch(text); m != nil {
		k = TSIGKey{algorithm: m[1], name: m[2], secret: m[3]}
	} else {
		names := keyName.FindAllStringSubmatch(text, -1)
		secrets := keySecret.FindAllStringSubmatch(text, -1)
		if len(names) != 1 || len(secrets) != 1 {
			return TSIGKey{}, errors.New("the file must contain one TSIG key, as tsig-keygen or keymgr -t writes it, or as ALGORITHM:NAME:SECRET")
		}
		parts := strings.Fields(strings.Join(secrets[0][1:], "")) // base64 may be wrapped
		k = TSIGKey{name: names[0][1] + names[0][2], secret: strings.Join(parts, "")}
		if m := keyAlgorithm.FindStringSubmatch(text); m != nil {
			k.algorithm = m[1]
		}
	}
	if k.algorithm == "" {
		k.algorithm = dns.HmacSHA256
	}
	k.name = dns.CanonicalName(k.name)
	k.algorithm = dns.CanonicalName(k.algorithm)
	if !slices.Contains(tsigAlgorithms, k.algorithm) {
		return TSIGKey{}, errors.New("the algorithm of the TSIG key is not supported; create a key for hmac-sha256")
	}
	if _, err := base64.StdEncoding.DecodeString(k.secret); err != nil || k.secret == "" {
		return TSIGKey{}, errors.New("the secret of the TSIG key is not valid base64")
	}
	return k, tlsutil.RefuseIfFIPSOnly(k.FIPSViolation())
}

// FIPSViolation returns what FIPS 140-3 does not approve about the key, or "".
func (k TSIGKey) FIPSViolation() string {
	if k.algorithm == dns.HmacSHA1 {
		return "HMAC-SHA-1"
	}
	secret, _ := base64.StdEncoding.DecodeString(k.secret) // parseTSIGKey has checked it
	return tlsutil.DescribeNonFIPSHMACKey(secret)
}
