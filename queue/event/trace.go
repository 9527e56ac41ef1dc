package event

import "strings"

// traceStateInput introduces the tracestate, which is stored as the last entry of Accepted.Inputs. Replays
// ignore entries that they do not know, so every version can store it, unlike a new field.
const traceStateInput = "&tracestate="

// SetTraceState stores the W3C tracestate that belongs to Trace. It does nothing if the event has no Inputs,
// which must stay empty in that case.
func (a *Accepted) SetTraceState(state string) {
	if state != "" && a.Inputs != "" {
		a.Inputs += traceStateInput + strings.NewReplacer("%", "%25", "&", "%26", "=", "%3D").Replace(state)
	}
}

// TraceState returns the W3C tracestate that belongs to Trace, or "".
func (a *Accepted) TraceState() string {
	_, escaped, ok := strings.CutLast(a.Inputs, traceStateInput)
	if !ok {
		return ""
	}
	return strings.NewReplacer("%25", "%", "%26", "&", "%3D", "=").Replace(escaped)
}
