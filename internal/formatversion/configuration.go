package formatversion

// ConfigurationReasons allows control.Item.Reason, and makes all nodes accept a reason for a push or a reload.
const ConfigurationReasons = 14
