package rollout

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"quorumta/admin/api"
	"quorumta/config"
	"quorumta/config/store"
	"quorumta/internal/testenv"
)

// model is the specification of the history. Configurations are identified by small numbers; 0 is the one that
// the nodes start with, and none means that there is no such configuration.
type model struct {
	good, trial int
	// previous is what a rollback returns to if nothing is on trial.
	previous int
	// stored counts the entries of the history.
	stored int
	// withFiles lists the baselines that were stored with a set of files, which no later push reproduces.
	withFiles []int
}

const none = -1

// current returns the configuration that all nodes must run.
func (m *model) current() int {
	if m.trial != none {
		return m.trial
	}
	return m.good
}

// accept makes c the last confirmed configuration.
func (m *model) accept(c int) {
	m.previous, m.good, m.trial = m.good, c, none
	if m.stored == 1 { // the push has changed nothing
		m.previous = none
	}
}

// storeBaseline adds the good configuration to the history, before a push of c.
func (m *model) storeBaseline(c int) {
	m.stored++
	if filesOf(c) != nil {
		m.withFiles = append(m.withFiles, m.good)
	}
}

// push reports whether a push succeeds.
func (m *model) push(c int, confirm bool) bool {
	switch {
	case c == m.trial:
		return true
	case m.trial != none && confirm:
		return false
	}
	if m.endTrial(); c == m.good && m.stored > 0 {
		return true
	}
	if m.stored == 0 && c != m.good {
		m.storeBaseline(c)
	}
	if m.stored++; confirm {
		m.trial = c
	} else {
		m.accept(c)
	}
	return true
}

// confirm reports whether a confirmation succeeds.
func (m *model) confirm() bool {
	if m.trial == none {
		return false
	}
	m.accept(m.trial)
	return true
}

// endTrial rolls back the trial, and reports whether there was one.
func (m *model) endTrial() bool {
	if m.trial == none {
		return false
	}
	m.trial, m.previous, m.stored = none, none, m.stored+1
	return true
}

// rollback reports whether a rollback without a number succeeds.
func (m *model) rollback() bool {
	if m.endTrial() {
		return true
	}
	if m.previous == none {
		return false
	}
	m.good, m.previous, m.stored = m.previous, none, m.stored+1
	return true
}

// Random local edits, pushes by two administrators, confirmations, rollbacks, timeouts, crashes, restarts, joins and changes
// of the mode leave every node on the configuration that the model predicts. Whenever a node loads a configuration,
// it has exactly the files that were pushed with it (see expectFiles). A restarting node never runs a configuration that was on trial unless the trial is
// still open or was confirmed. No edit is lost or goes unreported (see checkEdits).
//
// In the last runs, files also become invalid, empty or unreadable, and a node may restart after any step. It then starts with what it
// had accepted, unless it has said beforehand that it would not start (see disturb).
func TestHistoryMatchesModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			damaged := seed >= 16
			if seed >= 4 {
				testenv.SkipIfShort(t, "each seed takes about a second, or five with damaged files")
			}
			synctest.Test(t, func(t *testing.T) {
				s := &scenario{
					fakeCluster: startFakeCluster(t, 3, damaged), lastGood: map[*fakeNode]string{}, random: rand.New(rand.NewPCG(seed, 0)),
					model: model{trial: none, previous: none}, confirmed: map[int]bool{0: true},
				}
				s.mode = []Mode{ModeUnset, ModePush}[seed%2]
				s.setMode(s.mode)
				defer func() {
					if t.Failed() {
						t.Logf("steps: %q", s.steps)
					}
				}()
				for range 40 {
					s.administer()
					s.step()
					s.check()
					s.disturb()
				}
				s.startAll()
				s.check()
			})
		})
	}
}

// scenario drives a cluster and the model through the same steps.
type scenario struct {
	*fakeCluster
	random *rand.Rand
	model  model
	// mode is that of all nodes while they are not managed by their files.
	mode Mode
	// confirmed holds the configurations that have ever been good.
	confirmed map[int]bool
	// pushes counts the distinct configurations, and steps describes what has happened.
	pushes int
	steps  []string
	// edits lists the local edits. export is the digest of the configuration that a second administrator is editing.
	edits  []edit
	export string
	// lastGood holds each node's table as it was before its latest damage.
	lastGood map[*fakeNode]string
}

// trialSeconds is the confirmation timeout. It exceeds any run, so that only the timeout step reaches it.
const trialSeconds = 24 * 60 * 60

func (s *scenario) startAll() {
	for _, n := range s.nodes {
		if !n.isUp() {
			s.restart(n)
		}
	}
}

// restart starts a node, and checks every configuration that it runs until it is idle.
func (s *scenario) restart(n *fakeNode) {
	s.steps = append(s.steps, "restart "+n.name)
	n.start()
	s.settle()
	for i, c := range n.loadedConfigs() {
		if !s.confirmed[c] && (i == 0 || c != s.model.trial || !s.hasQuorum()) {
			s.t.Fatalf("%s loaded the unconfirmed configuration %d when it started; model %+v after %q", n.name, c, s.model, s.steps)
		}
	}
}

// step performs one random step.
func (s *scenario) step() {
	n := s.nodes[s.random.IntN(len(s.nodes))]
	healthy := !slices.ContainsFunc(s.nodes, func(n *fakeNode) bool { return !n.isUp() })
	switch k := s.random.IntN(12); {
	case healthy && s.random.IntN(3) == 0:
		[]func(*fakeNode){s.crashDuringSwitch, s.crashDuringSwitch, s.replace, s.manageByFiles}[s.random.IntN(4)](n)
	case !n.isUp() && k < 8:
		s.restart(n)
	case k == 8:
		s.steps = append(s.steps, "timeout")
		s.skip(trialSeconds * time.Second)
		s.model.endTrial()
	case !n.isUp(): // the remaining steps need a running node
	case k > 8:
		s.steps = append(s.steps, "crash "+n.name)
		n.crash()
	case !s.hasQuorum(): // the remaining steps need a quorum
	case k < 5:
		s.push(n)
	case k == 5:
		s.steps = append(s.steps, "confirm")
		_, err := n.Confirm(s.t.Context(), api.ConfirmRequest{By: "ann"})
		s.expect(err, s.model.confirm())
	default:
		s.steps = append(s.steps, "rollback")
		s.expect(n.rollback(), s.model.rollback())
	}
	s.confirmed[s.model.good] = true
	s.settle()
}

// acceptOverwrite lets a push replace what a rollback or an edit on a node has changed.
var acceptOverwrite = []api.QuestionName{api.QuestionOverwrite}

// push pushes a new or an earlier configuration. Sometimes the node crashes before it has stored the one on trial.
func (s *scenario) push(n *fakeNode) {
	c, confirm := s.model.current(), s.random.IntN(2) == 0
	switch s.random.IntN(5) {
	case 0: // the same file again
	case 1:
		c = s.random.IntN(s.pushes + 1)
	default:
		s.pushes++
		c = s.pushes
	}
	if slices.Contains(s.model.withFiles, c) {
		s.pushes++
		c = s.pushes
	}
	q := api.PushRequest{Text: n.prepare(c), By: "ann", Accept: acceptOverwrite}
	if confirm {
		q.ConfirmSeconds = trialSeconds
	}
	s.steps = append(s.steps, fmt.Sprint("push ", c, " ", confirm))
	if confirm && s.model.trial == none && c != s.model.good && s.random.IntN(5) == 0 {
		s.steps = append(s.steps, "interrupted")
		s.failNextConfig()
		_, err := n.Push(s.t.Context(), q)
		s.expect(err, false)
		n.crash()
		s.skip(maxTrialSetupSeconds * time.Second)
		return
	}
	_, err := n.Push(s.t.Context(), q)
	s.expect(err, s.model.push(c, confirm))
}

// other returns a node other than n.
func (s *scenario) other(n *fakeNode) *fakeNode {
	return s.nodes[(slices.Index(s.nodes, n)+1)%len(s.nodes)]
}

// pushNew pushes a new configuration from n.
func (s *scenario) pushNew(n *fakeNode, confirm bool) {
	s.pushes++
	s.steps = append(s.steps, fmt.Sprint("push ", s.pushes, " ", confirm))
	q := api.PushRequest{Text: n.prepare(s.pushes), By: "ann", Accept: acceptOverwrite}
	if confirm {
		q.ConfirmSeconds = trialSeconds
	}
	_, err := n.Push(s.t.Context(), q)
	s.expect(err, s.model.push(s.pushes, confirm))
	s.confirmed[s.model.good] = true
	s.settle()
}

// crashDuringSwitch leaves n down, with its disk as it was at a random step of a push: while it fetched the files,
// had validated them, or after any change to its directory.
func (s *scenario) crashDuringSwitch(n *fakeNode) {
	var steps atomic.Int32
	dir, saved, at := filepath.Dir(n.file), s.t.TempDir(), 1+s.random.Int32N(20)
	n.atStep.Store(new(func() {
		if steps.Add(1) == at {
			copyTree(s.t, dir, saved)
		}
	}))
	s.pushNew(s.other(n), s.random.IntN(2) == 0)
	n.crash()
	n.atStep.Store(nil)
	s.steps = append(s.steps, fmt.Sprint("crash ", n.name, " at step ", at))
	if steps.Load() >= at {
		if err := errors.Join(os.RemoveAll(dir), os.Rename(saved, dir)); err != nil {
			s.t.Fatal(err)
		}
	}
}

// replace puts a new machine in the place of n. Like init --join, it copies a member's file and fetches its files.
func (s *scenario) replace(n *fakeNode) {
	s.steps = append(s.steps, "replace "+n.name)
	s.edits = slices.DeleteFunc(s.edits, func(e edit) bool { return e.node == n })
	member, dir := s.other(n), filepath.Dir(n.file)
	n.crash()
	_, shared := member.loadedParts()
	err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700))
	if err == nil {
		n.writeFile(n.ownText() + string(shared.Text))
		err = store.NewFileSets(config.PushedFilesDir(n.file)).Fetch(s.t.Context(),
			shared.FileSetID, store.Peers{Names: []string{member.name}, Call: member.Call})
	}
	if err != nil {
		s.t.Fatal(err)
	}
	n.start()
}

func (s *scenario) setMode(m Mode) {
	for _, n := range s.nodes {
		n.mode.Store(m)
	}
}

// manageByFiles hands the cluster to a configuration management tool, restarts n, and returns to pushes.
func (s *scenario) manageByFiles(n *fakeNode) {
	if s.model.trial != none {
		return
	}
	s.steps = append(s.steps, "files mode")
	local := 9999 + 3*s.pushes // is new, and has no pushed files
	s.setMode(ModeFiles)
	for _, x := range s.nodes {
		x.writeFile(x.ownText() + sharedText(local))
		s.expect(x.reload(s.t.Context()), true)
	}
	_, err := n.Push(s.t.Context(), api.PushRequest{Text: n.prepare(1), By: "ann"})
	s.expect(err, false)
	s.expect(n.rollback(), false)
	n.crash()
	n.start()
	time.Sleep(surveyInterval)
	s.settle()
	expectRuns(s.t, local, s.nodes...)
	s.setMode(s.mode)
	s.model.good = local
	s.confirmed[local] = true
	if s.model.stored > 0 {
		s.model.storeBaseline(s.pushes + 1)
	}
	s.pushNew(n, false)
}

func (s *scenario) expect(err error, success bool) {
	if (err == nil) != success {
		s.t.Fatalf("the last step returned %v, want success = %v; model %+v after %q", err, success, s.model, s.steps)
	}
}

// check compares the running nodes with the model. Without quorum, they may also run an older good configuration.
func (s *scenario) check() {
	for _, n := range s.nodes {
		if !n.isUp() {
			continue
		}
		loaded := n.loadedConfigs()
		runs, want := loaded[len(loaded)-1], s.model.current()
		if runs != want && (s.hasQuorum() || !s.confirmed[runs]) {
			s.t.Fatalf("%s runs %d, want %d; model %+v after %q", n.name, runs, want, s.model, s.steps)
		}
		if !s.hasQuorum() {
			continue
		}
		s.checkEdits(n)
		if s.gated {
			s.checkDamage(n)
		}
		file, _ := os.ReadFile(n.file)
		_, err := os.Stat(n.file + FallbackSuffix)
		if (!strings.Contains(string(file), sharedText(want)) && !n.isDamaged(store.MainFile)) || (err == nil) != (s.model.trial != none) || !n.CaughtUp() {
			s.t.Fatalf("%s: fallback error %v, caught up %v, file:\n%s\nmodel %+v after %q", n.name, err, n.CaughtUp(), file, s.model, s.steps)
		}
		if got := len(n.List()); got != min(s.model.stored, retainedConfigs) {
			s.t.Fatalf("the history has %d entries; model %+v after %q", got, s.model, s.steps)
		}
	}
}
