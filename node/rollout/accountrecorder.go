package rollout

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorumta/admin/audit"
	"quorumta/cluster/control"
	"quorumta/internal/fileutil"
)

// Every node notices the same change of an account, at the same time or much later. A node therefore claims a change in
// claimsItem before it records it, and skips one that another node has claimed.

const (
	// claimsItem has a line "ACCOUNT STATE NODE" for the latest change of each account, oldest first. All three are short
	// hashes. Its label is the number of the configuration that the last claiming node was running.
	claimsItem = "audited credentials"
	// maxClaims keeps that item within its size limit. A larger change at once can be recorded by several nodes.
	maxClaims = 16_000
	// accountsFile, in the data directory, holds the accounts whose changes have been recorded.
	accountsFile = "accounts.json"
	// maxLag is how long a node waits for a newer configuration before it records the changes of an outdated one.
	maxLag = time.Minute
	// recordTimeout limits one attempt, and namesPerRecord is the number of names that an audit record can hold.
	recordTimeout  = 10 * time.Second
	namesPerRecord = 20
)

// errOutdated means that other nodes have recorded the changes of a later configuration.
var errOutdated = errors.New("the node has not applied the newest configuration yet")

// accountChange is a change of one account.
type accountChange struct {
	Account
	// verb is "added", "removed" or "changed". fingerprint is that of the new password, if any.
	verb, fingerprint string
}

// claim returns the first two fields of the change's line in claimsItem. The state is too short to reveal a password.
func (c accountChange) claim() (account, state string) {
	if c.verb == "removed" {
		return shortHash(c.Kind+" "+c.String(), 8), "-"
	}
	return shortHash(c.Kind+" "+c.String(), 8), shortHash(c.fingerprint, 2)
}

// shortHash returns the first bytes of a hash of text, in hexadecimal.
func shortHash(text string, size int) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%x", sum[:size])
}

// compareAccounts returns the changes between two sets of accounts, sorted by name.
func compareAccounts(before, after map[Account]AccountDetails) (changes []accountChange) {
	for a, details := range after {
		if old, existed := before[a]; !existed {
			changes = append(changes, accountChange{a, "added", details.fingerprint})
		} else if old.fingerprint != details.fingerprint {
			changes = append(changes, accountChange{a, "changed", details.fingerprint})
		}
	}
	for a := range before {
		if _, exists := after[a]; !exists {
			changes = append(changes, accountChange{Account: a, verb: "removed"})
		}
	}
	slices.SortFunc(changes, func(x, y accountChange) int {
		return cmp.Or(cmp.Compare(x.Name, y.Name), cmp.Compare(x.KeyID, y.KeyID), cmp.Compare(x.Kind, y.Kind))
	})
	return changes
}

// accountRecorder turns observations into audit records. One goroutine uses it.
type accountRecorder struct {
	manager *Manager
	submit  func(audit.Record)
	// recorded is the last observation that has been recorded. Its accounts are nil until accountsFile has been read.
	recorded observation
}

// record records the changes that lead to o, unless another node has. hasSuccessor is set if there is a later observation.
func (r *accountRecorder) record(ctx context.Context, o observation, hasSuccessor bool) error {
	if r.recorded.accounts == nil {
		r.load(o)
	}
	changes := compareAccounts(r.recorded.accounts, o.accounts)
	if len(changes) == 0 && o.digest == r.recorded.digest {
		return nil
	}
	if len(changes) > 0 {
		ctx, cancel := context.WithTimeout(ctx, recordTimeout)
		defer cancel()
		if err := r.manager.SyncMap(ctx); err != nil {
			return err
		}
		version := r.findVersion(o.digest)
		claimed, err := r.claim(ctx, changes, version.Number, time.Since(o.at) < maxLag)
		if errors.Is(err, errOutdated) && hasSuccessor {
			return nil // the next observation is compared with the same accounts
		}
		if err != nil {
			return err
		}
		r.submitRecords(claimed, o, version)
	}
	r.save(o)
	return nil
}

// findVersion returns the newest stored configuration with a digest, or the zero value.
func (r *accountRecorder) findVersion(digest string) control.Item {
	for _, x := range slices.Backward(r.manager.history().configs) {
		if x.Label == digest && r.manager.mode() != ModeFiles {
			return x
		}
	}
	return control.Item{}
}

// claim claims and returns the changes that no other node has claimed. It returns this node's earlier claims again, since it
// may have failed before recording them. number is that of the configuration with the changes, or 0.
func (r *accountRecorder) claim(ctx context.Context, changes []accountChange, number uint64, mayWait bool) (claimed []accountChange, err error) {
	node := r.manager.o.Node
	item := node.Map().NewestItem(claimsItem)
	claimedNumber, _ := strconv.ParseUint(item.Label, 10, 64) // 0 if there is no item
	if mayWait && number != 0 && number < claimedNumber && claimedNumber <= r.manager.history().newest.Number {
		return nil, errOutdated
	}
	var content []byte
	if item.Number != 0 {
		content, err = node.Content(ctx, item)
		if err != nil {
			return nil, err
		}
	}
	lines := slices.Collect(strings.Lines(string(content)))
	positions := map[string]int{}
	for i, line := range lines {
		account, _, _ := strings.Cut(line, " ")
		positions[account] = i
	}
	for _, c := range changes {
		account, state := c.claim()
		line := account + " " + state + " " + shortHash(node.Name(), 4) + "\n"
		if i, exists := positions[account]; exists {
			if lines[i] != line && strings.HasPrefix(lines[i], account+" "+state+" ") {
				continue
			}
			lines[i] = ""
		}
		lines = append(lines, line)
		claimed = append(claimed, c)
	}
	if len(claimed) == 0 {
		return nil, nil
	}
	lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" })
	content = []byte(strings.Join(lines[max(0, len(lines)-maxClaims):], ""))
	next := control.Item{Name: claimsItem, Label: strconv.FormatUint(number, 10), By: node.Name()}
	return claimed, node.StoreItem(ctx, next, content, item.Number, 1)
}

// submitRecords submits the records of changes. They name the author of version if o is the first observation with it.
func (r *accountRecorder) submitRecords(changes []accountChange, o observation, version control.Item) {
	record := audit.Record{By: cmp.Or(o.by, audit.SystemActor), Arguments: "in the files of " + r.manager.o.Node.Name()}
	if version.Number != 0 && o.digest != r.recorded.digest {
		record = audit.Record{By: version.By, Reason: version.Reason, Arguments: fmt.Sprint("in configuration ", version.Number)}
	}
	names := map[string][]string{}
	for _, c := range changes {
		action := c.Kind + " " + c.verb
		names[action] = append(names[action], c.String())
	}
	for _, action := range slices.Sorted(maps.Keys(names)) {
		for affected := range slices.Chunk(names[action], namesPerRecord) {
			record.Action = action
			record.Affected = affected
			record.Count = len(affected)
			r.submit(record)
		}
	}
}

// savedAccounts is the content of accountsFile.
type savedAccounts struct {
	Digest   string         `json:"digest"`
	Accounts []savedAccount `json:"accounts"`
}

// savedAccount is an account with the fingerprint of its password.
type savedAccount struct {
	Account
	Fingerprint string `json:"fingerprint,omitempty"`
}

// load reads accountsFile, so that changes while the node was down are recorded too. Without it, first is the baseline.
func (r *accountRecorder) load(first observation) {
	var saved savedAccounts
	text, err := os.ReadFile(filepath.Join(r.manager.o.DataDir, accountsFile))
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			r.manager.o.Log.Warn("cannot read which credentials the node had when it stopped; changes since then are not audited", "error", err)
		}
		r.save(first)
		return
	}
	r.recorded = observation{digest: saved.Digest, accounts: map[Account]AccountDetails{}}
	for _, a := range saved.Accounts {
		r.recorded.accounts[a.Account] = AccountDetails{fingerprint: a.Fingerprint}
	}
}

// save makes o the last recorded observation, and writes it to accountsFile.
func (r *accountRecorder) save(o observation) {
	r.recorded = o
	saved := savedAccounts{Digest: o.digest}
	for a, details := range o.accounts {
		saved.Accounts = append(saved.Accounts, savedAccount{a, details.fingerprint})
	}
	text, _ := json.Marshal(saved) // strings always encode
	if err := fileutil.ReplaceAtomically(filepath.Join(r.manager.o.DataDir, accountsFile), text); err != nil {
		r.manager.o.Log.Warn("cannot save which credentials have been audited; a restart may record their changes again", "error", err)
	}
}
