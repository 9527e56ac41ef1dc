package control

// Administer is the former name of RoleAdmin.
//
// Deprecated: Use [RoleAdmin].
const Administer = RoleAdmin

// Look is the former name of RoleViewer.
//
// Deprecated: Use [RoleViewer].
const Look = RoleViewer

// MostItem is the former name of MaxItemBytes.
//
// Deprecated: Use [MaxItemBytes].
const MostItem = MaxItemBytes

// Operate is the former name of RoleOperator.
//
// Deprecated: Use [RoleOperator].
const Operate = RoleOperator
