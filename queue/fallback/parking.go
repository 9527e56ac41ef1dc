package fallback

// wakeBatch is how many parked messages of a shard start their handover at once.
const wakeBatch = 256

// A message that only waits for its handover is parked: it has neither a goroutine nor an index in memory. A node can
// therefore deliver for days without a quorum.

// unloadIfSettled drops the index of a message for which this node can do nothing more, and reports whether it is
// unloaded. The index of an unwritable file stays, because the file may lack some of it.
func (m *message) unloadIfSettled() bool {
	if m.File == nil || m.unwritable {
		return m.File == nil
	}
	if _, _, due := m.dueRecipients(); len(due) == 0 {
		m.unloadedPath = m.path
		m.File = nil
	}
	return m.File == nil
}

// reload restores the index of a message, if it was dropped.
func (q *Queue) reload(m *message) (err error) {
	if m.File == nil {
		m.File, err = ReadFile(q.o.FS, m.unloadedPath)
	}
	return err
}

// park makes a message wait for takeParked. The caller no longer owns it.
func (q *Queue) park(m *message) {
	q.mu.Lock()
	defer q.mu.Unlock()
	m.shard.parked = append(m.shard.parked, m)
}

// takeParked returns the next parked messages, if the shard can commit and no other message waits for its turn.
func (q *Queue) takeParked(s *shard) []*message {
	if !s.period.Load().mayHandOver || !s.handovers.TryAcquire(1) {
		return nil
	}
	s.handovers.Release(1)
	q.mu.Lock()
	defer q.mu.Unlock()
	batch := s.parked
	s.parked = nil
	if len(batch) > wakeBatch {
		s.parked = batch[wakeBatch:]
		batch = batch[:wakeBatch]
	}
	return batch
}
