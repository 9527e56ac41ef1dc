package config

import (
	"net/url"
	"os"
	"strings"

	"quorumta/config/strict"
)

// OAuth configures how the relay obtains access tokens for SMTP AUTH.
type OAuth struct {
	Provider         string `yaml:"provider" choices:"microsoft google" doc:"Sets the defaults for ~url~ and ~scope~. For other providers, set ~url~ instead"`
	Tenant           string `yaml:"tenant" unset:"required for ~microsoft~" show:"shown" doc:"Microsoft Entra tenant ID or domain"`
	URL              string `yaml:"url" type:"URL" unset:"depends on ~provider~" show:"url" doc:"HTTPS URL of the token endpoint. Requests honor the ~HTTPS_PROXY~ environment variable"`
	Scope            string `yaml:"scope" unset:"depends on ~provider~" show:"shown" doc:"OAuth scopes to request, separated by spaces"`
	Grant            string `yaml:"grant" type:"keyword" choices:"client_credentials refresh_token jwt_bearer" unset:"inferred" doc:"OAuth grant type. The default is ~refresh_token~ if ~refresh_token_file~ is set, otherwise ~jwt_bearer~ for ~google~ and ~client_credentials~ for other providers"`
	ClientID         string `yaml:"client_id" unset:"required, except for a Google service account" show:"shown" doc:"OAuth client ID. It can be omitted with a Google service account key, which contains its own"`
	ClientSecretFile string `yaml:"client_secret_file" path:"file secret" doc:"File whose first line is the client secret. It must have mode 0600"`
	RefreshTokenFile string `yaml:"refresh_token_file" path:"file secret" doc:"File that contains the initial refresh token. It must have mode 0600 and be identical on all nodes. The cluster stores later refresh tokens itself"`
	KeyFile          string `yaml:"key_file" path:"file secret" doc:"Private key that signs JWT assertions, used instead of a client secret: RSA or P-256 in PEM, or a Google JSON key. It must have mode 0600"`
	CertFile         string `yaml:"cert_file" unset:"required for ~microsoft~ with ~key_file~" path:"file" doc:"Certificate for ~key_file~, as registered with the provider"`
	KeyID            string `yaml:"key_id" show:"shown" doc:"Key ID (~kid~) under which the provider knows ~key_file~"`
	CA               string `yaml:"ca" unset:"system CAs" path:"file" doc:"CA certificates used to verify the token endpoint"`
}

// GrantType returns the OAuth grant type: Grant if it is set, and otherwise the type that the other keys
// imply.
func (o *OAuth) GrantType() string {
	switch {
	case o.Grant != "":
		return o.Grant
	case o.RefreshTokenFile != "":
		return "refresh_token"
	case o.Provider == "google":
		return "jwt_bearer"
	}
	return "client_credentials"
}

// check validates the OAuth settings of the auth entry l.
func (o *OAuth) check(c sectionChecker, path string, l *RelayLogin) {
	grant := o.GrantType()
	u, err := url.Parse(o.URL)
	for _, x := range []struct {
		invalid            bool
		key, message, hint string
	}{
		{
			o.Provider == "" && o.URL == "", "", "\"oauth\" requires \"provider\" or \"url\"",
			"set \"provider\" to microsoft or google, or set \"url\" to the token endpoint",
		},
		{
			o.URL != "" && (err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil),
			".url", "\"url\" is not a valid HTTPS URL", "use the token endpoint without credentials, such as https://login.example/oauth2/token",
		},
		{
			o.Provider == "microsoft" && o.Tenant == "" && o.URL == "", "", "the key \"tenant\" is missing",
			"set it to the Directory (tenant) ID of the app registration",
		},
		{o.Provider != "microsoft" && o.Tenant != "", ".tenant", "\"tenant\" applies only to \"provider: microsoft\"", "remove this key"},
		{
			o.Provider == "microsoft" && grant == "jwt_bearer", ".grant", "Microsoft does not support the jwt_bearer grant for SMTP",
			"remove \"grant\" (key_file and cert_file work without it)",
		},
		{o.Provider == "google" && grant == "client_credentials", ".grant", "Google does not support the client_credentials grant", "remove \"grant\""},
		{
			o.ClientID == "" && (o.Provider != "google" || grant != "jwt_bearer"),
			"", "client_id is missing", "set it to the client ID of the application registered with the provider",
		},
		{o.ClientSecretFile != "" && o.KeyFile != "", "", "client_secret_file and key_file cannot both be set", "remove one of them"},
		{
			grant == "client_credentials" && o.ClientSecretFile == "" && o.KeyFile == "", "",
			"\"oauth\" requires client_secret_file, key_file or refresh_token_file", "",
		},
		{grant == "refresh_token" && o.RefreshTokenFile == "", "", "\"grant: refresh_token\" requires refresh_token_file", ""},
		{
			grant != "refresh_token" && o.RefreshTokenFile != "", ".refresh_token_file",
			"\"grant: " + grant + "\" does not use a refresh token", "remove \"grant\"",
		},
		{
			grant == "jwt_bearer" && o.KeyFile == "", "", "key_file is missing",
			"set key_file (for Google, the service account's JSON key) or refresh_token_file",
		},
		{
			grant == "jwt_bearer" && strings.Contains(l.User, "${"),
			"", "\"user\" cannot contain expressions with the jwt_bearer grant, because each token is issued for one user",
			"add a separate auth entry with an \"if\" condition for each user",
		},
		{o.KeyFile == "" && o.CertFile+o.KeyID != "", "", "cert_file and key_id require key_file", ""},
		{o.Provider == "microsoft" && o.KeyFile != "" && o.CertFile == "", "", "cert_file is missing", "Microsoft identifies key_file by its certificate"},
	} {
		if x.invalid {
			c.AddError(path+x.key, x.message, x.hint)
		}
	}
	for _, name := range l.Mechanisms {
		if name != "OAUTHBEARER" && name != "XOAUTH2" {
			c.AddError(path, "the SASL mechanism "+name+" cannot be used with OAuth tokens", "remove \"mechanisms\", or list only OAUTHBEARER and XOAUTH2")
		}
	}
	checkSectionSecretFile(c, path+".client_secret_file", o.ClientSecretFile)
	checkSectionSecretFile(c, path+".refresh_token_file", o.RefreshTokenFile)
	checkSectionSecretFile(c, path+".key_file", o.KeyFile)
	for key, name := range map[string]string{".cert_file": o.CertFile, ".ca": o.CA} {
		if _, err := os.Stat(name); name != "" && err != nil {
			c.AddError(path+key, "cannot read "+name, strict.PathHint(err))
		}
	}
}
