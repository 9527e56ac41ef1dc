package api

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
)

// BaselineAuthor is the author of a configuration that the cluster has taken from its nodes' files, in order to be able
// to roll back the push that follows it.
const BaselineAuthor = "(local files)"

// RollbackAuthor returns the author under which a rollback of the numbered configuration is stored. This is
// what distinguishes a rollback from a push.
func RollbackAuthor(by string, number uint64) string {
	return by + ", rolling back " + strconv.FormatUint(number, 10)
}

// rollbackSuffix matches the end of a RollbackAuthor, including the wording of older versions.
var rollbackSuffix = regexp.MustCompile(`, (?:rolling|taking) back (\d+)$`)

// RolledBackBy returns the user or node in a RollbackAuthor, or "" if author is that of a push.
func RolledBackBy(author string) string {
	if at := rollbackSuffix.FindStringIndex(author); at != nil {
		return author[:at[0]]
	}
	return ""
}

// PlanRollback decides how to undo the latest push, given Status.Configurations and Status.Unconfirmed. If
// reject is set, number is the configuration on trial, to be rejected with Confirm. Otherwise it is the
// configuration to push again. A rollback is never undone, since that would reinstate a bad configuration.
func PlanRollback(all []StoredConfiguration, u *UnconfirmedPush) (number uint64, reject bool, err error) {
	const advice = "so nothing was changed; to go further back, give a number from quorumta cluster config list"
	switch {
	case u != nil && u.RollbackReason == "":
		return u.Number, true, nil
	case u != nil:
		return 0, false, fmt.Errorf("configuration %d has already been rolled back (%s), %s", u.Number, u.RollbackReason, advice)
	case len(all) < 2:
		return 0, false, errors.New("there is no earlier configuration to roll back to; edit the files and run quorumta apply")
	}
	if m := rollbackSuffix.FindStringSubmatch(all[len(all)-1].By); m != nil {
		return 0, false, fmt.Errorf("configuration %s has already been rolled back, %s", m[1], advice)
	}
	return all[len(all)-2].Number, false, nil
}

// NewestConfiguration returns the number of the latest stored configuration, or 0 if there is none.
func (s *Status) NewestConfiguration() uint64 {
	if n := len(s.Configurations); n > 0 {
		return s.Configurations[n-1].Number
	}
	return 0
}

// Configuration returns the stored configuration with this number.
func (s *Status) Configuration(number uint64) (p StoredConfiguration, ok bool) {
	for _, p := range s.Configurations {
		if p.Number == number {
			return p, true
		}
	}
	return StoredConfiguration{}, false
}
