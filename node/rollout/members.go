package rollout

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"

	"quorumta/cluster/control"
	"quorumta/config"
	"quorumta/internal/fileutil"
	"quorumta/internal/textfile"
)

// followMembers keeps cluster.members in the configuration file up to date until ctx ends. A node that lists only itself
// would start a second cluster if it were rebuilt from its files while the others are down (PROTOCOL 77).
func (r *Manager) followMembers(ctx context.Context) {
	var previous control.Map
	for {
		changed := r.o.Node.MapChanged()
		m := r.o.Node.Map()
		if !slices.EqualFunc(m.Members, previous.Members, func(a, b control.Member) bool { return a.RaftID() == b.RaftID() }) {
			r.updateMembers(previous, m)
			previous = m
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// updateMembers applies a change of the membership to the configuration file, or logs the list if it cannot.
func (r *Manager) updateMembers(previous, m control.Map) {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	text, _ := textfile.Read(r.o.File) // the start check reports a file that is unreadable or invalid
	f, _ := config.DecodeLeniently(r.o.Memo, text, r.o.File, r.o.Node.Name())
	if f == nil && r.o.Loaded != nil {
		f = r.o.Loaded()
	}
	if f == nil || len(f.Cluster.Members) == 0 {
		return
	}
	members := updatedMembers(f.Cluster.Members, r.o.Node.Name(), previous, m)
	if maps.Equal(members, f.Cluster.Members) {
		return
	}
	err := errors.New("the node is managed by its files")
	if r.configuredMode() != ModeFiles {
		err = r.writeMembersLocked(members)
	}
	if err != nil {
		r.o.Log.Warn("cluster.members is out of date; put this list in the configuration file", "members", config.FormatMembers(members), "error", err)
		return
	}
	r.o.Log.Info("updated cluster.members in the configuration file", "members", config.FormatMembers(members))
}

// updatedMembers returns the configured addresses by name, after a change of the cluster map from previous to m. It drops
// the members that have left, adds those that are missing, and updates those that have rejoined at another address.
// Other entries stay: an administrator may have prepared new addresses, and a recovered node must keep its old members.
func updatedMembers(configured map[string]string, self string, previous, m control.Map) map[string]string {
	members := maps.Clone(configured)
	for _, x := range previous.Members {
		if _, stays := m.Member(x.Name); !stays && x.Name != self {
			delete(members, x.Name)
		}
	}
	for _, x := range m.Members {
		old, _ := previous.Member(x.Name)
		hasJoined := len(previous.Members) > 0 && old.Incarnation != x.Incarnation && old.Address != x.Address
		if x.Name == self || (members[x.Name] != "" && !hasJoined) {
			continue
		}
		maps.DeleteFunc(members, func(name, address string) bool {
			_, isMember := m.Member(name)
			return address == x.Address && !isMember && name != self
		})
		members[x.Name] = x.Address
	}
	return members
}

// writeMembersLocked replaces cluster.members in the file. That key has no effect on a running node, so the change does not
// count as an edit that has yet to be loaded. It requires r.writeMu.
func (r *Manager) writeMembersLocked(members map[string]string) error {
	stampBefore, _ := fileutil.ReadStamp(r.o.File) // ReadParts reports the error
	before, _, err := config.ReadParts(r.o.Memo, r.o.File)
	if err != nil {
		return err
	}
	if err := r.directory.SetMembers(members); err != nil {
		return err
	}
	stamp, _ := fileutil.ReadStamp(r.o.File)
	after, _, err := config.ReadParts(r.o.Memo, r.o.File)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, part := range []*config.Part{&r.startedNodePart, &r.loadedNodePart} {
		if part.Digest == before.Digest {
			*part = after
		}
	}
	name := filepath.Base(r.o.File)
	if file, known := r.loadedFiles.stamps[name]; known && file.stamp == stampBefore {
		file.stamp = stamp
		r.loadedFiles.stamps = maps.Clone(r.loadedFiles.stamps) // readers use the old map without the lock
		r.loadedFiles.stamps[name] = file
	}
	return nil
}
