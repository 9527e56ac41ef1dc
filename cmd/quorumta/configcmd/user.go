package configcmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/config/value"
	"quorumta/mail"
	"quorumta/policy/table"
	"quorumta/security/login"
	"quorumta/toolchain/compile"
)

// UserCommands holds the subcommands of "quorumta user".
type UserCommands struct {
	Add      userAddCmd      `cmd:"" help:"Add a user who can log in to submit mail or, with --web, to the web UI." example:"quorumta user add ann@corp.example\nquorumta user add scanner --generate\nquorumta user add lena --web"`
	Password userPasswordCmd `cmd:"" help:"Change a user's password." example:"quorumta user password ann@corp.example"`
	Remove   userRemoveCmd   `cmd:"" help:"Remove a user. Open sessions of that user cannot submit further mail." example:"quorumta user remove ann@corp.example"`
	List     userListCmd     `cmd:"" help:"List the users in the password table." example:"quorumta user list"`
}

// passwordTableFlags holds the flags that select a table of users.
type passwordTableFlags struct {
	SourceFlags
	Backend string `help:"Name of the entry in \"logins\" whose password table to use. Required only if there are several tables." placeholder:"NAME" xor:"table"`
	Web     bool   `help:"Use the web UI's users, in the file that web.passwords names." xor:"table"`
}

// passwordTables maps the password files of one backend, or of all if backend is "", to the backends' names.
func (d *draft) passwordTables(backend string) map[string]string {
	backends := map[string]string{}
	for _, l := range d.file.Logins {
		i := slices.IndexFunc(d.file.Lookups, func(x config.Lookup) bool { return x.Name == compile.PasswordTable(l.Password) && x.Form+x.Tag == "" })
		if file, ok := d.fileOf(fmt.Sprintf("lookups[%d].file", i)); ok && (backend == "" || backend == l.Name) {
			backends[file] = l.Name
		}
	}
	return backends
}

// selectFile returns the relative path of the table.
func (c passwordTableFlags) selectFile(d *draft) (name string, err error) {
	backends := d.passwordTables(c.Backend)
	if c.Web {
		file, ok := d.fileOf("web.passwords")
		if !ok {
			return "", errors.New(`the web UI has no password file; add "passwords: web-users" to the web section of the configuration`)
		}
		backends = map[string]string{file: "web"}
	}
	for file := range backends {
		name = file
	}
	switch {
	case len(backends) == 0 && c.Backend != "":
		return "", fmt.Errorf("logins has no entry %s that reads its passwords from one file", c.Backend)
	case len(backends) == 0:
		return "", errors.New(`the configuration has no password file; add "lookups: [{name: passwords, file: passwords}]" and ` +
			`"logins: [{name: people, password: lookups.passwords.get(login)}]", as quorumta init --submission does`)
	case len(backends) > 1:
		return "", cli.UsageError{
			Text: "there are several password tables; use --backend with one of " + strings.Join(slices.Sorted(maps.Values(backends)), ", "),
		}
	case !filepath.IsLocal(name):
		return "", fmt.Errorf("the password table %s is outside the configuration's directory, so it cannot be pushed; move it there and name it by a relative path", name)
	}
	return name, nil
}

// load returns the path and the text of the table.
func (c passwordTableFlags) load(d *draft) (name string, text []byte, err error) {
	name, err = c.selectFile(d)
	if err != nil {
		return "", nil, err
	}
	if _, err := d.root.Stat(name); os.IsNotExist(err) && d.file.IsCheckout() && config.IsKeptOutOfGit(d.root.FS(), name) {
		return "", nil, fmt.Errorf("the checkout lacks %s, and pushing a new file would replace all of the cluster's users in it; run the command on a node without --dir, or add the file", name)
	}
	text, err = d.readFile(name)
	// A node-specific setting can name a file that the cluster's version lacks. A new one would replace its users.
	if own, _ := os.ReadFile(filepath.Join(filepath.Dir(d.file.Path()), name)); err == nil && len(text) == 0 && len(own) > 0 && c.Web {
		return "", nil, fmt.Errorf("the cluster's configuration does not include this node's %s yet; first run quorumta apply", name)
	}
	return name, text, err
}

// passwordFlags holds the flags that supply a password.
type passwordFlags struct {
	PasswordFile string `help:"Read the password from the first line of this file. Default: prompt for it, or read a line from standard input." placeholder:"FILE" xor:"password"`
	Generate     bool   `help:"Generate a random password and print it." xor:"password"`
}

// readPassword returns the new password.
func (c passwordFlags) readPassword(ctx context.Context, s cli.Streams, user string) (password string, err error) {
	switch {
	case c.Generate:
		return rand.Text(), nil
	case c.PasswordFile != "":
		var content []byte
		content, err = os.ReadFile(c.PasswordFile)
		password = cli.FirstLine(content)
	default:
		password, err = cli.ReadSecret(ctx, s.Err, "New password for "+user)
		if err == nil && password != "" && cli.StdinIsTerminal() {
			var confirmation string
			confirmation, err = cli.ReadSecret(ctx, s.Err, "Repeat the password")
			if err == nil && confirmation != password {
				err = errors.New("the passwords differ; nothing was changed")
			}
		}
	}
	switch {
	case err != nil:
		return "", err
	case strings.TrimSpace(password) == "":
		return "", cli.UsageError{Text: "the password is empty; enter one, or use --password-file or --generate"}
	case !utf8.ValidString(password) || strings.ContainsFunc(password, unicode.IsControl):
		return "", cli.UsageError{Text: "the password must be UTF-8 text without control characters"}
	}
	if warning := value.PasswordWarning(password); warning != "" {
		fmt.Fprintln(s.Err, "warning:", warning)
	}
	return password, nil
}

// userNamePattern matches the names that a table reads as one literal key, and not as a comment, a wildcard or a domain.
var userNamePattern = regexp.MustCompile(`^[\pL\pN_][\pL\pN\pM_.+=%$/\\'-]*(@[a-z0-9.-]+)?$`)

// parseUser returns a user name in the form in which logins are compared.
func parseUser(text string) (string, error) {
	name := mail.FoldLogin(text)
	if !userNamePattern.MatchString(name) || strings.HasPrefix(mail.CleanLogin(text), "@") || strings.HasSuffix(name, ".") || len(name) > 254 {
		return "", cli.UsageError{Text: fmt.Sprintf("%q is not a valid user name; use a name such as scanner, or an address such as ann@corp.example", text)}
	}
	return name, nil
}

// userResult is the JSON output of the commands that change a user.
type userResult struct {
	Name string `json:"name"`
	// Password is set if the command has generated it.
	Password string `json:"password,omitempty"`
	cli.ChangeResult
}

// print prints the result. A generated password is the only text on standard output, so that scripts can capture it.
func (r userResult) print(s cli.Streams, asJSON bool, text string) (err error) {
	switch {
	case asJSON:
		return cli.PrintJSON(s.Out, r)
	case r.Password != "":
		fmt.Fprintln(s.Err, text+"; the password cannot be shown again:")
		text = r.Password
	}
	_, err = fmt.Fprintln(s.Out, text)
	return err
}

// userChange is a draft with the table entry of one user.
type userChange struct {
	*draft
	user, file string
	table      []byte
	// stored is the value of the user's entry, if that exists.
	stored string
	exists bool
}

// editUser opens a draft for changing the named user. The caller must close it.
func (c passwordTableFlags) editUser(ctx context.Context, user string) (userChange, error) {
	d, err := c.editWith(ctx, replaceEdits)
	if err != nil {
		return userChange{}, err
	}
	return c.findUser(d, user)
}

// editNewUser is like editUser, but also accepts the table of a backend that has not been applied yet. Only an
// addition may do so, because the revocation of a password must reach the running nodes.
func (c passwordTableFlags) editNewUser(ctx context.Context, user string) (userChange, error) {
	if d := c.editNewBackend(ctx); d != nil {
		return c.findUser(d, user)
	}
	return c.editUser(ctx, user)
}

// findUser reads the entry of the named user. It closes d if that fails.
func (c passwordTableFlags) findUser(d *draft, user string) (u userChange, err error) {
	u.draft = d
	u.file, u.table, err = c.load(u.draft)
	if err != nil {
		u.close()
		return u, err
	}
	u.user = user
	u.stored, u.exists = table.Get(u.table, user)
	return u, nil
}

// setPassword stores a new password, and keeps the fields of a passwd file that follow the old one.
func (u userChange) setPassword(ctx context.Context, s cli.Streams, from passwordFlags) (userResult, error) {
	r := userResult{Name: u.user, ChangeResult: cli.ResultIfChanged(true)}
	password, err := from.readPassword(ctx, s, u.user)
	if err != nil {
		return r, err
	}
	value, err := login.GenerateHash(password)
	if err != nil {
		return r, err
	}
	if old, fields, ok := strings.Cut(u.stored, ":"); ok && hasPasswdFields(old, fields) {
		value += ":" + fields
	}
	if from.Generate {
		r.Password = password
	}
	u.secrets[u.file] = table.Replace(u.table, u.user, u.user+":"+value)
	return r, u.commit(ctx, s.Err)
}

// hasPasswdFields reports whether the text after the first colon of a value is not part of a plaintext password.
func hasPasswdFields(first, rest string) bool {
	_, err := login.ParseHash(first, false)
	return rest != "" && !errors.Is(err, login.ErrPlaintextPassword)
}

type userAddCmd struct {
	passwordTableFlags
	Name string `arg:"" help:"Name that the user logs in with, such as an email address."`
	passwordFlags
	Ensure bool `help:"Succeed without a change if the user exists. The password is neither read nor compared."`
}

// Help implements kong.HelpProvider.
func (*userAddCmd) Help() string {
	return whereToRunHelp + " For a login backend that you have not applied yet, it only writes the password file; then run quorumta apply."
}

// Run adds a user to the password table.
func (c *userAddCmd) Run(ctx context.Context, s cli.Streams) error {
	name, err := parseUser(c.Name)
	if err != nil {
		return err
	}
	u, err := c.editNewUser(ctx, name)
	if err != nil {
		return err
	}
	defer u.close()
	if u.exists && c.Ensure {
		return userResult{Name: name, ChangeResult: cli.ResultIfChanged(false)}.print(s, c.JSON, cli.UnchangedPrefix+" user "+name+" exists")
	}
	if u.exists {
		return fmt.Errorf("user %s already exists; to change the password, run quorumta user password", name)
	}
	r, err := u.setPassword(ctx, s, c.passwordFlags)
	if err != nil {
		return err
	}
	if c.Web && !c.JSON {
		fmt.Fprintln(s.Err, "a web user needs a role in web.roles or in an application's team; quorumta cluster access list shows it")
	}
	return r.print(s, c.JSON, "added user "+name)
}

type userPasswordCmd struct {
	passwordTableFlags
	Name string `arg:"" help:"Name of the user."`
	passwordFlags
}

// Help implements kong.HelpProvider.
func (*userPasswordCmd) Help() string { return whereToRunHelp }

// Run replaces a user's password.
func (c *userPasswordCmd) Run(ctx context.Context, s cli.Streams) error {
	name, err := parseUser(c.Name)
	if err != nil {
		return err
	}
	u, err := c.editUser(ctx, name)
	if err != nil {
		return err
	}
	defer u.close()
	if !u.exists {
		return unknownUserError(name)
	}
	r, err := u.setPassword(ctx, s, c.passwordFlags)
	if err != nil {
		return err
	}
	return r.print(s, c.JSON, "changed the password of "+name)
}

// unknownUserError returns the error for a name that is not in the table.
func unknownUserError(name string) error {
	return fmt.Errorf("there is no user %s; quorumta user list shows all users", name)
}

type userRemoveCmd struct {
	passwordTableFlags
	Name string `arg:"" help:"Name of the user."`
	cli.EnsureFlag
}

// Help implements kong.HelpProvider.
func (*userRemoveCmd) Help() string {
	return whereToRunHelp + " A rollback or push that would restore the user needs --accept restore-credentials."
}

// Run removes a user from the password table.
func (c *userRemoveCmd) Run(ctx context.Context, s cli.Streams) error {
	name := mail.FoldLogin(c.Name)
	u, err := c.editUser(ctx, name)
	if err != nil {
		return err
	}
	defer u.close()
	r := userResult{Name: name, ChangeResult: cli.ResultIfChanged(u.exists)}
	text := "removed user " + name
	switch {
	case u.exists:
		u.secrets[u.file] = table.Replace(u.table, name, "")
		if strings.TrimSpace(string(u.secrets[u.file])) == "" { // nodes take an empty table for the result of a failed job
			u.secrets[u.file] = []byte("# There are no users. Add one with quorumta user add.\n")
		}
		err = u.commit(ctx, s.Err)
	case c.Ensure:
		text = cli.UnchangedPrefix + " there is no user " + name
	default:
		err = unknownUserError(name)
	}
	if err != nil {
		return err
	}
	return r.print(s, c.JSON, text)
}

type userListCmd struct {
	passwordTableFlags
}

// Run prints the names of the users in alphabetical order.
func (c *userListCmd) Run(s cli.Streams) error {
	d, err := c.read()
	if err != nil {
		return err
	}
	defer d.close()
	_, text, err := c.load(d)
	if err != nil {
		return err
	}
	names := userNames(text)
	if c.JSON {
		return cli.PrintJSON(s.Out, map[string][]string{"users": names})
	}
	for _, name := range names {
		if _, err := fmt.Fprintln(s.Out, mail.Printable(name)); err != nil {
			return err
		}
	}
	return nil
}

// userNames returns the sorted keys of a password table.
func userNames(text []byte) []string {
	names := []string{}
	for e := range table.Entries(text) {
		names = append(names, e.Key)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
