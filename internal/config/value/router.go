package value

// MX holds the settings of an MX router. The domain fields contain names of lists.
type MX struct {
	MXDomains        []string `yaml:"mx_domains"`
	MXFailDomains    []string `yaml:"mx_fail_domains"`
	FailDeferDomains []string `yaml:"fail_defer_domains"`
	// CheckSRV is the service whose SRV records come before MX records.
	CheckSRV         string `yaml:"check_srv"`
	CheckSecondaryMX bool   `yaml:"check_secondary_mx"`
}

// Redirect configures alias expansion from files, lookups or an expression.
type Redirect struct {
	Files []string `yaml:"files"`
	// Lookups names lookup tables that contain the aliases.
	Lookups []string `yaml:"lookups"`
	// Key and Data are expressions for the lookup key and the alias targets.
	Key  string `yaml:"key"`
	Data string `yaml:"data"`
	// QualifyDomain is appended to alias targets that have no domain.
	QualifyDomain string `yaml:"qualify_domain"`
	// PipeTransport and FileTransport are for items "|command" and "/file".
	PipeTransport string `yaml:"pipe_transport"`
	FileTransport string `yaml:"file_transport"`
	// Rewrite applies the rewriting rules to alias targets; nil means true.
	Rewrite *bool `yaml:"rewrite"`
}
