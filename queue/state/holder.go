package state

import "quorumta/mail"

// HolderOf returns who holds a queued message as a whole, or "". It reads only the status row.
func HolderOf(r Reader, id mail.MessageID) string {
	st, _, ok := loadStatus(r, id)
	if !ok {
		return ""
	}
	if by, imported := parseImportHolder(st.heldBy); imported {
		return by
	}
	return st.heldBy
}
