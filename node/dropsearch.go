package node

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"quorumta/admin/api"
	"quorumta/cluster"
	"quorumta/internal/rpc"
	"quorumta/mail"
	"quorumta/mail/header"
	"quorumta/mail/submission"
	"quorumta/queue"
	"quorumta/queue/event"
	"quorumta/queue/query"
	"quorumta/queue/state"
	"quorumta/sendmail/submit"
	"quorumta/smtp"
)

// callSearchDrops is the RPC that returns the mail in a node's drop directories that a selection matches.
const callSearchDrops rpc.Method[query.Selection, api.DroppedMail] = "drops.search"

const (
	// dropSearchTimeout limits the search on one node, and maxDropFiles the files that it names.
	dropSearchTimeout = 3 * time.Second
	maxDropFiles      = 1000
	// maxLocalSenders limits dropSearch.applications.
	maxLocalSenders = 1000
)

// dropSearch finds the mail that queue commands cannot reach, because it still waits in a drop directory.
type dropSearch struct {
	cluster     *cluster.Node
	queue       *queue.Queue
	directories *dropDirectories

	mu sync.Mutex // guards applications
	// applications holds the application of each local sender's last rejected mail. A file does not name its application,
	// but it waits only while it is being rejected.
	applications map[localSender]string
}

// localSender is a local account and the folded sender address that it has used.
type localSender struct{ account, from string }

// newDropSearch returns a dropSearch that serves the other nodes too.
func newDropSearch(c *cluster.Node, q *queue.Queue) *dropSearch {
	d := &dropSearch{cluster: c, queue: q, directories: new(dropDirectories), applications: map[localSender]string{}}
	callSearchDrops.Handle(c, d.searchLocal)
	return d
}

// noteRejection remembers the application of a local program's rejected mail.
func (d *dropSearch) noteRejection(r *smtp.Rejection) {
	if r.Client.IP != "" || r.Assigned == "" {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.applications) >= maxLocalSenders {
		clear(d.applications)
	}
	d.applications[localSender{r.Client.Login, mail.Fold(r.From)}] = r.Assigned
}

// search asks every node but the witnesses. It returns nil if all of them have replied that no mail matches.
func (d *dropSearch) search(ctx context.Context, s query.Selection) *api.DropReport {
	ctx, cancel := context.WithTimeout(ctx, dropSearchTimeout)
	defer cancel()
	nodes := d.cluster.Nodes()
	members := d.cluster.Map()
	results := make([]api.DroppedMail, len(nodes))
	var searches sync.WaitGroup
	for i, n := range nodes {
		if member, _ := members.Member(n.Name); member.Witness {
			continue
		}
		searches.Go(func() {
			found, err := d.searchNode(ctx, n.Name, n.Alive, s)
			found.Node = n.Name
			found.Unknown = found.Unknown || err != nil
			results[i] = found
		})
	}
	searches.Wait()
	results = slices.DeleteFunc(results, func(r api.DroppedMail) bool { return r.Count == 0 && !r.Unknown })
	if len(results) == 0 {
		return nil
	}
	return &api.DropReport{Nodes: results}
}

// searchNode runs a search on one node, locally or by RPC.
func (d *dropSearch) searchNode(ctx context.Context, node string, alive bool, s query.Selection) (api.DroppedMail, error) {
	switch {
	case node == d.cluster.Name():
		return d.searchLocal(ctx, s)
	case !alive:
		return api.DroppedMail{Unknown: true}, nil
	}
	return callSearchDrops.Call(ctx, d.cluster.Call, node, s)
}

// searchLocal searches this node's drop directories. It stops early enough to return what it has found in time.
func (d *dropSearch) searchLocal(ctx context.Context, s query.Selection) (api.DroppedMail, error) {
	ctx, cancel := context.WithTimeout(ctx, dropSearchTimeout*2/3)
	defer cancel()
	matches, err := queue.NewMatcher(d.queue, s)
	if err != nil {
		return api.DroppedMail{}, err
	}
	found := api.DroppedMail{Unknown: d.directories.running.Load() == nil} // the node is starting
	for _, f := range d.directories.current() {
		names, err := f.Dir.Names()
		found.Unknown = found.Unknown || (err != nil && !errors.Is(err, fs.ErrNotExist))
		for _, name := range names {
			if ctx.Err() != nil {
				found.Unknown = true
				break
			}
			matched, err := d.matchFile(f, name, matches)
			found.Unknown = found.Unknown || err != nil
			if !matched {
				continue
			}
			found.Count++
			if len(found.Files) < maxDropFiles {
				found.Files = append(found.Files, filepath.Join(string(f.Dir), name))
			}
		}
	}
	slices.Sort(found.Files)
	return found, nil
}

// matchFile reports whether a file holds a message that matches.
func (d *dropSearch) matchFile(f dropForwarder, name string, matches query.Matcher) (bool, error) {
	file, err := f.Dir.Open(name, f.ReadCall)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, submit.ErrNotMessageFile) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("cannot read %s: %w", name, err)
	}
	defer file.Close()
	return matches(d.asQueued(f, file))
}

// asQueued returns a file's message as a deferred one in the queue. Addresses are qualified, but not rewritten.
func (d *dropSearch) asQueued(f dropForwarder, file *submit.MessageFile) *state.Message {
	account := smtp.AccountName(file.Owner)
	rules := submission.Rules{Domain: f.domain}
	m := &state.Message{At: file.At}
	a := &m.Accepted
	a.Client = event.Client{Login: account, Listener: f.listener}
	a.Size = file.Content.Size()
	a.Envelope.From, _ = mail.ParseAddress(rules.QualifySender(file.From)) // the forwarder disposes of invalid addresses
	for _, text := range file.To {
		if to, err := mail.ParseAddress(rules.QualifyRecipient(text)); err == nil {
			a.Envelope.Recipients = append(a.Envelope.Recipients, mail.Recipient{Address: to})
			m.Recipients = append(m.Recipients, state.Recipient{Address: to, Phase: state.Pending, Due: time.Now().Add(time.Minute)})
		}
	}
	if h, err := header.Read(bufio.NewReader(io.NewSectionReader(file.Content, 0, a.Size)), submit.MaxHeaderSize); err == nil {
		a.Subject = h.Get("Subject").Text()
		a.HeaderID = strings.TrimSpace(h.Get("Message-ID").Value())
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	given := localSender{account, mail.Fold(cmp.Or(file.From, "<>"))}
	qualified := localSender{account, mail.Fold(a.Envelope.From.String())}
	if name := cmp.Or(d.applications[given], d.applications[qualified]); name != "" {
		a.AssignedApplication = mail.NamedApplication(name)
	}
	return m
}
