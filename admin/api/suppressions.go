package api

// The procedures for the suppression lists of applications.
const (
	ProcSuppressionList   Procedure[SuppressionListRequest, Suppressions] = "SuppressionList"
	ProcSuppressionRemove Procedure[SuppressionRemoveRequest, Result]     = "SuppressionRemove"
)

// SuppressionFilter selects the suppressions that match all of its fields that are set.
type SuppressionFilter struct {
	App       string   `json:"app,omitempty"`
	Addresses []string `json:"addresses,omitempty"`
	Domain    string   `json:"domain,omitempty"`
	// Since and Until limit the time at which the address was suppressed.
	Since *Time `json:"since,omitempty"`
	Until *Time `json:"until,omitempty"`
}

// Empty reports whether the filter matches every suppression.
func (f *SuppressionFilter) Empty() bool {
	return f.App == "" && len(f.Addresses) == 0 && f.Domain == "" && f.Since == nil && f.Until == nil
}

// SuppressionListRequest asks for the page of suppressions after Cursor.
type SuppressionListRequest struct {
	SuppressionFilter
	Cursor string `json:"cursor,omitempty"`
}

// Suppressions is a page of suppressions, sorted by application and address. The last page has no Cursor.
type Suppressions struct {
	Suppressions []AppSuppression `json:"suppressions"`
	Cursor       string           `json:"cursor,omitempty"`
	// Stale lists the shards without a leader, whose latest changes may be missing.
	Stale []uint16 `json:"stale,omitempty"`
}

// AppSuppression is a suppression and the application that it belongs to.
type AppSuppression struct {
	App string `json:"app"`
	Suppression
}

// SuppressionRemoveRequest removes the selected suppressions. An empty filter requires All.
type SuppressionRemoveRequest struct {
	SuppressionFilter
	All bool `json:"all,omitempty"`
	Operation
}
