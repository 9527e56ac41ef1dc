package value

// Application declares an application: how it is recognized, and what it may do.
type Application struct {
	Name             string   `yaml:"name" type:"name" required:"true" show:"shown" preview:"evaluated" doc:"Name of the application. An API key of the same name identifies it"`
	Clients          Strings  `yaml:"clients" type:"network or list of networks" show:"shown" preview:"evaluated" doc:"IP addresses, CIDR networks and names from ~nets~ that identify the application. The most specific network wins"`
	Users            []string `yaml:"users" type:"list of names" show:"shown" preview:"evaluated" doc:"SMTP logins, and system accounts that run ~sendmail~, that identify the application"`
	OnlyFrom         Strings  `yaml:"only_from" type:"network or list of networks" unset:"~clients~ for credentials, if it has any; otherwise anywhere" show:"shown" preview:"evaluated" doc:"Networks, written as in ~clients~, from which the application's credentials, SMTP logins and API keys work"`
	Senders          []string `yaml:"senders" type:"list of strings" unset:"any sender" show:"shown" preview:"evaluated" doc:"Addresses, with their ~+~ tags, patterns such as ~bounce-*@corp.example~, and domains that the application may use in the envelope and in the ~From~ header. The null sender is always allowed"`
	RecipientDomains Strings  `yaml:"recipient_domains" type:"domain or list of domains" unset:"any recipient" show:"shown" preview:"evaluated" doc:"Domains to which the application may send, after ~rewrites~. An item can also be ~.DOMAIN~ for its subdomains, or an address"`
	Messages         string   `yaml:"messages" type:"rate" unset:"unlimited" show:"shown" preview:"evaluated" doc:"Maximum number of messages per period, such as ~500/1h~"`
	Recipients       string   `yaml:"recipients" type:"rate" unset:"unlimited" show:"shown" preview:"evaluated" doc:"Maximum number of recipients per period, such as ~5000/1d~"`
	MaxSize          Size     `yaml:"max_size" unset:"the listener's limit" preview:"evaluated" doc:"Maximum size of a message"`
	Router           string   `yaml:"router" type:"name" unset:"the catch-all router" show:"shown" preview:"evaluated" doc:"Router that replaces the catch-all router for the application's mail. Earlier routers still apply"`
	Sandbox          *Sandbox `yaml:"sandbox" preview:"evaluated" doc:"Keeps the application's mail away from real recipients"`
	Viewer           []string `yaml:"viewer" type:"list of names" show:"shown" preview:"irrelevant" doc:"Users and groups, written as in ~web.roles~, that can see the application and its mail"`
	Operator         []string `yaml:"operator" type:"list of names" show:"shown" preview:"irrelevant" doc:"Users and groups that can also pause the application and manage its mail"`
	Contact          Strings  `yaml:"contact" type:"address or list of addresses" show:"shown" preview:"irrelevant" doc:"Addresses that also get the alerts about this application alone, by mail"`
}

// Sandbox says where an application's mail goes instead of to its recipients.
type Sandbox struct {
	To     string   `yaml:"to" type:"address" unset:"the mail is recorded and dropped" show:"shown" preview:"evaluated" doc:"Address that receives the mail instead of the final recipients, whom a header lists"`
	Except []string `yaml:"except" type:"list of domains" show:"shown" preview:"evaluated" doc:"Recipients that receive the mail as usual: domains, ~.DOMAIN~ for the subdomains of one, and addresses"`
}
