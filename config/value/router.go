package value

// MX holds the settings of an MX router. The domain fields contain names of lists.
type MX struct {
	MXDomains        []string `yaml:"mx_domains" type:"names from ~lists~" show:"shown" doc:"Domains that must have an MX or SRV record, with no fallback to address records"`
	MXFailDomains    []string `yaml:"mx_fail_domains" type:"names from ~lists~" show:"shown" doc:"Domains for which a DNS timeout is treated as \"no MX record\""`
	FailDeferDomains []string `yaml:"fail_defer_domains" type:"names from ~lists~" show:"shown" doc:"Domains whose mail is deferred instead of bounced if the domain does not exist"`
	CheckSRV         string   `yaml:"check_srv" type:"name" show:"shown" doc:"Service name, such as ~smtp~, whose SRV records are looked up before MX records"`
	CheckSecondaryMX bool     `yaml:"check_secondary_mx" doc:"Restricts the router to domains for which this relay is a backup MX"`
}

// Redirect configures alias expansion from files, lookups or an expression.
type Redirect struct {
	Files         []string `yaml:"files" path:"file table" preview:"evaluated" doc:"Alias files in aliases(5) or virtual(5) format, searched in order"`
	Lookups       []string `yaml:"lookups" type:"names from ~lookups~" show:"shown" preview:"evaluated" doc:"Lookup tables that contain the aliases, searched in order"`
	Key           string   `yaml:"key" type:"expression" unset:"the recipient address" preview:"evaluated" doc:"Returns the key to look up in ~files~ or ~lookups~"`
	Data          string   `yaml:"data" type:"expression" preview:"evaluated" doc:"Returns the alias targets directly, written like the right-hand side of an alias"`
	QualifyDomain string   `yaml:"qualify_domain" type:"name" unset:"the recipient's domain" show:"shown" preview:"evaluated" doc:"Domain appended to alias targets that have none"`
	PipeTransport string   `yaml:"pipe_transport" type:"transport name" show:"shown" preview:"evaluated" doc:"Transport for alias targets of the form ~\\|command~"`
	FileTransport string   `yaml:"file_transport" type:"transport name" show:"shown" preview:"evaluated" doc:"Transport for alias targets of the form ~/file~"`
	Rewrite       *bool    `yaml:"rewrite" default:"true" zero:"unset" preview:"evaluated" doc:"Applies the rules in ~rewrites~ to the addresses that result from alias expansion"`
}
