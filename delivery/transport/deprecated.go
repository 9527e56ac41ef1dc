package transport

// Look is the former name of CheckFence.
//
// Deprecated: Use [Message.CheckFence].
func (m *Message) Look() error { return m.CheckFence() }

// Worked is the former name of AnyDelivered.
//
// Deprecated: Use [Result.AnyDelivered].
func (r *Result) Worked() bool { return r.AnyDelivered() }
