package value

// DKIM configures a signature for outbound messages. Domain, Selector, Identity and Key are expressions.
type DKIM struct {
	Name     string   `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Unique name of the signing rule"`
	If       string   `yaml:"if" type:"condition" unset:"always" preview:"evaluated" doc:"Selects the messages to sign. Unless it tests ~client~, only your own mail is signed for its author's domain. Variables: ~client~, ~sender~, ~message~, ~from~; the rule's other expressions have the same variables"`
	Domain   string   `yaml:"domain" type:"expression" default:"from.domain" zero:"unset" show:"result" preview:"evaluated" doc:"Returns the signing domain (the ~d=~ tag)"`
	Selector string   `yaml:"selector" type:"expression" required:"true" show:"result" preview:"evaluated" doc:"Returns the selector (the ~s=~ tag) under which the public key is published in DNS"`
	Identity string   `yaml:"identity" type:"expression" show:"result" preview:"evaluated" doc:"Returns the signing identity (the ~i=~ tag): ~@domain~, or an address in the signing domain or one of its subdomains"`
	Key      string   `yaml:"key" type:"expression" required:"true" path:"file secret" optional_if:"optional" show:"result" preview:"evaluated" doc:"Returns the path of the private key file, which must have mode 0600"`
	Optional bool     `yaml:"optional" preview:"evaluated" doc:"Sends the message unsigned if the key file does not exist. By default, the message is deferred"`
	Staged   bool     `yaml:"staged" preview:"evaluated" doc:"Signs only once DNS has the key under its selector. If the lookup fails before a node knows the answer, and no other rule signs for the domain, the message is deferred"`
	Headers  []string `yaml:"headers" type:"list of names" unset:"see [DKIM](signing.md#dkim)" show:"shown" preview:"evaluated" doc:"Headers to sign if they are present"`
	Oversign []string `yaml:"oversign" type:"list of names" unset:"see [DKIM](signing.md#dkim)" show:"shown" preview:"evaluated" doc:"Headers to oversign, so that adding another header of the same name breaks the signature"`
	Canon    string   `yaml:"canon" type:"keyword" choices:"relaxed/relaxed relaxed/simple simple/relaxed simple/simple" default:"relaxed/relaxed" zero:"unset" preview:"evaluated" doc:"Canonicalization of the headers and the body, written as ~HEADERS/BODY~. Each is ~relaxed~ or ~simple~"`
	Expire   Duration `yaml:"expire" unset:"never" preview:"evaluated" doc:"How long the signature remains valid (the ~x=~ tag)"`
}

// ARC configures a seal for outbound messages. Domain, Selector and Key are expressions.
type ARC struct {
	Name     string   `yaml:"name" type:"name" required:"true" show:"shown" preview:"irrelevant" doc:"Unique name of the sealing rule"`
	If       string   `yaml:"if" type:"condition" unset:"always" preview:"evaluated" doc:"Selects the messages to seal. It has the same variables as ~dkim[].if~"`
	Domain   string   `yaml:"domain" type:"expression" required:"true" show:"result" preview:"evaluated" doc:"Returns the sealing domain (the ~d=~ tag)"`
	Selector string   `yaml:"selector" type:"expression" required:"true" show:"result" preview:"evaluated" doc:"Returns the selector (the ~s=~ tag) under which the public key is published in DNS"`
	Key      string   `yaml:"key" type:"expression" required:"true" path:"file secret" optional_if:"optional" show:"result" preview:"evaluated" doc:"Returns the path of the private key file, which must have mode 0600"`
	Optional bool     `yaml:"optional" preview:"evaluated" doc:"Sends the message unsealed if the key file does not exist. By default, the message is deferred"`
	Server   string   `yaml:"server" type:"name" unset:"~hostname~" show:"shown" preview:"evaluated" doc:"Server name (authserv-id) written in the ~ARC-Authentication-Results~ header"`
	Trust    []string `yaml:"trust" type:"list of names" show:"shown" preview:"evaluated" doc:"Names (authserv-ids) of other servers whose ~Authentication-Results~ headers are trusted"`
	Headers  []string `yaml:"headers" type:"list of names" unset:"the same as for DKIM" show:"shown" preview:"evaluated" doc:"Headers covered by the ARC message signature"`
}

// SRS configures the rewriting of the envelope sender of forwarded mail.
type SRS struct {
	If        string   `yaml:"if" type:"condition" unset:"always" preview:"evaluated" doc:"Selects the forwarded mail whose sender is rewritten. Variables: ~client~, ~sender~, ~message~"`
	Domain    string   `yaml:"domain" type:"name" required:"true" show:"shown" preview:"evaluated" doc:"Domain of the rewritten addresses. Its MX records must point to this relay"`
	Secret    string   `yaml:"secret" required:"true" path:"file secret" preview:"evaluated" doc:"File with one secret per line and mode 0600. The first secret signs new addresses, and all are accepted for verification" hint:"set it to the path of a file that has mode 0600 and is identical on all nodes"`
	Hash      string   `yaml:"hash" choices:"sha256 sha1" default:"sha256" zero:"unset" preview:"evaluated" doc:"Hash algorithm for SRS addresses. Use ~sha1~ for compatibility with postsrsd"`
	Length    int      `yaml:"length" default:"4" min:"4" max:"20" zero:"unset" preview:"evaluated" doc:"Number of hash characters in an SRS address"`
	MaxAge    Duration `yaml:"max_age" default:"21d" min:"1d" max:"500d" zero:"unset" doc:"How long an SRS address remains valid"`
	Separator string   `yaml:"separator" choices:"= + -" default:"=" zero:"unset" preview:"evaluated" doc:"Character that follows ~SRS0~ or ~SRS1~ in a rewritten address"`
}

// BATV configures the tagging of envelope senders, by which forged bounces are recognized.
type BATV struct {
	If     string            `yaml:"if" type:"condition" unset:"always" preview:"evaluated" doc:"Selects the mail whose envelope sender is tagged. Variables: ~client~, ~sender~, ~message~"`
	Keys   map[string]string `yaml:"keys" required:"true" path:"file secret" preview:"evaluated" doc:"BATV key file, with mode 0600. NAME is the key number, from 0 to 9"`
	Key    string            `yaml:"key" required:"true" show:"shown" preview:"evaluated" doc:"Number of the key in ~batv.keys~ that signs new tags"`
	MaxAge Duration          `yaml:"max_age" default:"7d" min:"1d" max:"300d" zero:"unset" preview:"evaluated" doc:"How long a BATV tag remains valid"`
	Check  string            `yaml:"check" type:"condition" unset:"never" doc:"Selects the recipients for which bounces without a valid tag are rejected. Variables: ~client~, ~sender~, ~rcpt~, ~message~"`
	WithID bool              `yaml:"with_id" preview:"evaluated" doc:"Includes the queue ID in the tag, so that [a bounce](providers.md#bounces-and-complaints) can be matched to its message even if it does not quote the message"`
}
