package compile

import (
	"bytes"
	"errors"
	"log/slog"
	"time"

	"quorumta/config"
	"quorumta/config/strict"
	"quorumta/config/value"
	"quorumta/security/dkim"
	"quorumta/security/returnpath"
)

// ReturnPaths compiles the SRS and BATV settings of f, or returns nil if it has none. Unreadable secrets are
// strict.ConfigErrors.
func ReturnPaths(f *config.File) (*returnpath.Rules, error) {
	if f.SRS == nil && f.BATV == nil {
		return nil, nil
	}
	r := &returnpath.Rules{}
	var err error
	if f.SRS != nil {
		s := strict.WithDefaults(*f.SRS)
		r.SRSIf, err = f.Env().Condition(s.If, returnpath.OutboundVariableGroups()...)
		if err != nil {
			return nil, err
		}
		secrets, err := readSecrets(s.Secret)
		if err != nil {
			return nil, f.ErrorAt("srs.secret", err.Error())
		}
		r.SRS = &returnpath.SRSRewriter{
			Domain: s.Domain, Secrets: secrets, SHA1: s.Hash == "sha1", HashLength: s.Length,
			MaxAgeDays: inDays(s.MaxAge), Separator: s.Separator[0],
		}
	}
	if f.BATV != nil {
		b := strict.WithDefaults(*f.BATV)
		r.BATVIf, err = f.Env().Condition(b.If, returnpath.OutboundVariableGroups()...)
		if err != nil {
			return nil, err
		}
		if b.Check != "" {
			r.Check, err = f.Env().Condition(b.Check, returnpath.InboundVariableGroups()...)
			if err != nil {
				return nil, err
			}
		}
		r.BATV = &returnpath.BATVTagger{Keys: map[int][]byte{}, Key: int(b.Key[0] - '0'), Days: inDays(b.MaxAge), WithID: b.WithID}
		for number, path := range b.Keys {
			key, err := readSecrets(path)
			if err != nil {
				return nil, f.ErrorAt("batv.keys."+number, err.Error())
			}
			r.BATV.Keys[int(number[0]-'0')] = key[0]
		}
	}
	return r, nil
}

// inDays returns d in whole days.
func inDays(d value.Duration) int { return int(time.Duration(d) / (24 * time.Hour)) }

// readSecrets reads one secret per line from a file that only its owner may access.
func readSecrets(path string) ([][]byte, error) {
	parse := func(text []byte) ([][]byte, error) {
		var list [][]byte
		for line := range bytes.Lines(text) {
			line = bytes.TrimSpace(line)
			if len(line) > 0 {
				list = append(list, line)
			}
		}
		if len(list) == 0 {
			return nil, errors.New("the file contains no secret")
		}
		return list, nil
	}
	return dkim.NewKeyFileCache(parse, time.Now, func(path string, err error) {
		slog.Error("failed to reload SRS or BATV secret", "file", path, "error", err)
	}).Get(path)
}
