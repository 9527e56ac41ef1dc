package egress

import (
	"net/url"
	"os"
	"strings"
)

// OAuth configures how the relay obtains access tokens for SMTP AUTH.
type OAuth struct {
	// Provider is microsoft, google, or "" for the server at URL.
	Provider string `yaml:"provider"`
	Tenant   string `yaml:"tenant"`
	URL      string `yaml:"url"`
	Scope    string `yaml:"scope"`
	// Grant is client_credentials, refresh_token or jwt_bearer; see UsesGrant.
	Grant            string `yaml:"grant"`
	ClientID         string `yaml:"client_id"`
	ClientSecretFile string `yaml:"client_secret_file"`
	RefreshTokenFile string `yaml:"refresh_token_file"`
	// KeyFile holds the key that signs JWT assertions. CertFile or KeyID identifies it to the provider.
	KeyFile  string `yaml:"key_file"`
	CertFile string `yaml:"cert_file"`
	KeyID    string `yaml:"key_id"`
	CA       string `yaml:"ca"`
}

// UsesGrant returns the OAuth grant type: Grant if it is set, and otherwise the type that the other keys
// imply.
func (o *OAuth) UsesGrant() string {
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

// paths returns pointers to the file path fields, or nil if o is nil.
func (o *OAuth) paths() []*string {
	if o == nil {
		return nil
	}
	return []*string{&o.ClientSecretFile, &o.RefreshTokenFile, &o.KeyFile, &o.CertFile, &o.CA}
}

// check validates the OAuth settings of the auth entry l.
func (o *OAuth) check(c Checker, path string, l *Login) {
	c.Choice(path+".provider", o.Provider, "", "microsoft", "google")
	c.Choice(path+".grant", o.Grant, "", "client_credentials", "refresh_token", "jwt_bearer")
	grant := o.UsesGrant()
	u, err := url.Parse(o.URL)
	for _, x := range []struct {
		invalid            bool
		key, message, hint string
	}{
		{o.Provider == "" && o.URL == "", "", "\"oauth\" requires \"provider\" or \"url\"", "set \"provider\" to microsoft or google, or set \"url\" to the token endpoint"},
		{o.URL != "" && (err != nil || u.Scheme != "https" || u.Host == "" || u.User != nil), ".url", "\"url\" is not a valid HTTPS URL", "use the token endpoint without credentials, such as https://login.example/oauth2/token"},
		{o.Provider == "microsoft" && o.Tenant == "" && o.URL == "", "", "the key \"tenant\" is missing", "set it to the Directory (tenant) ID of the app registration"},
		{o.Provider != "microsoft" && o.Tenant != "", ".tenant", "\"tenant\" applies only to \"provider: microsoft\"", "remove this key"},
		{o.Provider == "microsoft" && grant == "jwt_bearer", ".grant", "Microsoft does not support the jwt_bearer grant for SMTP", "remove \"grant\" (key_file and cert_file work without it)"},
		{o.Provider == "google" && grant == "client_credentials", ".grant", "Google does not support the client_credentials grant", "remove \"grant\""},
		{o.ClientID == "" && (o.Provider != "google" || grant != "jwt_bearer"), "", "client_id is missing", "set it to the client ID of the application registered with the provider"},
		{o.ClientSecretFile != "" && o.KeyFile != "", "", "client_secret_file and key_file cannot both be set", "remove one of them"},
		{grant == "client_credentials" && o.ClientSecretFile == "" && o.KeyFile == "", "", "\"oauth\" requires client_secret_file, key_file or refresh_token_file", ""},
		{grant == "refresh_token" && o.RefreshTokenFile == "", "", "\"grant: refresh_token\" requires refresh_token_file", ""},
		{grant != "refresh_token" && o.RefreshTokenFile != "", ".refresh_token_file", "\"grant: " + grant + "\" does not use a refresh token", "remove \"grant\""},
		{grant == "jwt_bearer" && o.KeyFile == "", "", "key_file is missing", "set key_file (for Google, the service account's JSON key) or refresh_token_file"},
		{grant == "jwt_bearer" && strings.Contains(l.User, "${"), "", "\"user\" cannot contain expressions with the jwt_bearer grant, because each token is issued for one user", "add a separate auth entry with an \"if\" condition for each user"},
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
	checkSecretFile(c, path+".client_secret_file", o.ClientSecretFile)
	checkSecretFile(c, path+".refresh_token_file", o.RefreshTokenFile)
	checkSecretFile(c, path+".key_file", o.KeyFile)
	for key, name := range map[string]string{".cert_file": o.CertFile, ".ca": o.CA} {
		if _, err := os.Stat(name); name != "" && err != nil {
			c.AddError(path+key, "cannot read "+name, "check that the path exists (relative paths start at the main configuration file's directory)")
		}
	}
}
