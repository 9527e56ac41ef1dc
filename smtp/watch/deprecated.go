package watch

// Pass is the former name of Scan.
//
// Deprecated: Use [Header.Scan].
func (h *Header) Pass(p []byte) { h.Scan(p) }

// Report is the former name of IsReport.
//
// Deprecated: Use [Header.IsReport].
func (h *Header) Report() bool { return h.IsReport() }
