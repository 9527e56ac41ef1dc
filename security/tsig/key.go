// Package tsig reads the keys with which DNS updates are signed.
package tsig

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

// Key is a TSIG key (RFC 8945).
type Key struct{ Name, Algorithm, Secret string }

// algorithms lists the supported TSIG algorithms.
var algorithms = []string{dns.HmacSHA1, dns.HmacSHA224, dns.HmacSHA256, dns.HmacSHA384, dns.HmacSHA512}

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

// ReadKey reads a key as written by BIND's tsig-keygen or Knot's keymgr -t, or in the syntax of nsupdate -y.
func ReadKey(path string) (Key, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return Key{}, fmt.Errorf("cannot read the TSIG key: %w", err)
	}
	key, err := parseKey(string(text))
	if err != nil {
		return Key{}, fmt.Errorf("%s: %w", path, err)
	}
	return key, nil
}

// parseKey parses the text of a key file. Errors do not quote it.
func parseKey(text string) (k Key, err error) {
	text = strings.TrimSpace(stringOrComment.ReplaceAllString(text, "$1"))
	if m := oneLineKey.FindStringSubmatch(text); m != nil {
		k = Key{Algorithm: m[1], Name: m[2], Secret: m[3]}
	} else {
		names := keyName.FindAllStringSubmatch(text, -1)
		secrets := keySecret.FindAllStringSubmatch(text, -1)
		if len(names) != 1 || len(secrets) != 1 {
			return Key{}, errors.New("the file must contain one TSIG key, as tsig-keygen or keymgr -t writes it, or as ALGORITHM:NAME:SECRET")
		}
		parts := strings.Fields(strings.Join(secrets[0][1:], "")) // base64 may be wrapped
		k = Key{Name: names[0][1] + names[0][2], Secret: strings.Join(parts, "")}
		if m := keyAlgorithm.FindStringSubmatch(text); m != nil {
			k.Algorithm = m[1]
		}
	}
	if k.Algorithm == "" {
		k.Algorithm = dns.HmacSHA256
	}
	k.Name = dns.CanonicalName(k.Name)
	k.Algorithm = dns.CanonicalName(k.Algorithm)
	if !slices.Contains(algorithms, k.Algorithm) {
		return Key{}, errors.New("the algorithm of the TSIG key is not supported; create a key for hmac-sha256")
	}
	if _, err := base64.StdEncoding.DecodeString(k.Secret); err != nil || k.Secret == "" {
		return Key{}, errors.New("the secret of the TSIG key is not valid base64")
	}
	return k, tlsutil.RefuseIfFIPSOnly(k.FIPSViolation())
}

// FIPSViolation returns what FIPS 140-3 does not approve about the key, or "".
func (k Key) FIPSViolation() string {
	if k.Algorithm == dns.HmacSHA1 {
		return "HMAC-SHA-1"
	}
	secret, _ := base64.StdEncoding.DecodeString(k.Secret) // parseKey has checked it
	return tlsutil.DescribeNonFIPSHMACKey(secret)
}
