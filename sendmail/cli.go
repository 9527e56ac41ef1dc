package sendmail

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"quorumta/internal/version"
	"quorumta/mail"
	"quorumta/sendmail/submit"
)

const usage = `usage: quorumta-client sendmail [OPTIONS] [RECIPIENT …] <MESSAGE
       quorumta-client forward
       quorumta-client postfix [DIRECTORY]
       quorumta-client version

sendmail  Submit a message from standard input. You can also run this program through a
          link named sendmail, mailq, newaliases, rmail, runq or exim.
forward   Run in the foreground and send the mail spooled on this host to the nodes.
          Use this on a host that has no node of its own.
postfix   Submit the mail left in the queue of a stopped Postfix.
          DIRECTORY defaults to /var/spool/postfix.
version   Print the version.`

// program holds the standard streams and the configuration of one invocation.
type program struct {
	stdin          io.Reader
	stdout, stderr io.Writer
	conf           *clientConfig
}

// IsCommandName reports whether the base name of path is a sendmail-compatible command name that Run handles, such as
// sendmail or mailq.
func IsCommandName(path string) bool { return slices.Contains(commandNames, filepath.Base(path)) }

// Run executes the command line args, which starts with the program name, and returns the exit status.
func Run(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return run(ctx, args, &program{stdin: os.Stdin, stdout: os.Stdout, stderr: mail.NewTerminalWriter(os.Stderr)})
}

// run is Run with the standard streams taken from p.
func run(ctx context.Context, args []string, p *program) int {
	name := filepath.Base(args[0])
	args = args[1:]
	if strings.HasPrefix(name, "quorumta") {
		if len(args) == 0 {
			args = []string{"help"}
		}
		name = args[0]
		args = args[1:]
	}
	err := p.dispatch(ctx, name, args)
	if err == nil {
		return 0
	}
	fmt.Fprintf(p.stderr, "%s: %v\n", name, err)
	if f, ok := errors.AsType[*exitError](err); ok {
		return int(f.Status)
	}
	return int(exitTempFail)
}

// commandNames lists the sendmail-compatible names under which the program can be invoked.
var commandNames = []string{"sendmail", "mailq", "newaliases", "rmail", "runq", "exim", "exim4"}

// dispatch parses the arguments of the named command, reads the configuration if needed, and runs the selected
// mode.
func (p *program) dispatch(ctx context.Context, name string, args []string) (err error) {
	if name == "version" || name == "--version" {
		_, err = fmt.Fprintln(p.stdout, "quorumta-client", version.String())
		return err
	}
	if name != "forward" && name != "postfix" && !slices.Contains(commandNames, name) {
		return exitErrorf(exitUsage, "%s", usage)
	}
	c := &CommandLine{}
	if slices.Contains(commandNames, name) {
		c, err = ParseCommandLine(name, args)
		if err != nil {
			return err
		}
	}
	switch c.Mode {
	case ModeAliases: // nodes reload alias files automatically
		return nil
	case ModeIgnore:
		_, err = fmt.Fprintln(p.stderr, "delivery bypassed by -N option")
		return err
	case ModeVersion:
		_, err = fmt.Fprintln(p.stdout, "Exim version 4.96 (emulated by quorumta-client)")
		return err
	}
	p.conf, err = readConfig()
	if err != nil {
		return &exitError{Status: exitConfig, Err: err}
	}
	switch name {
	case "forward":
		return p.forward(ctx)
	case "postfix":
		// The first argument is the queue directory, which defaults to postfixQueueDir.
		return p.importPostfixQueue(ctx, strings.Join(append(args, postfixQueueDir)[:1], ""))
	}
	switch c.Mode {
	case ModeSMTPSession:
		return p.proxySMTP(ctx)
	case ModeVerify:
		return p.verify(ctx, c)
	case ModeList:
		return p.listQueue(ctx, c)
	case ModeEximAction:
		return p.runEximAction(ctx, c)
	case ModeFlush:
		return p.flush(ctx, c)
	}
	return p.deliver(ctx, c)
}

// currentAccount returns the login name and full name of the user who started the program.
func currentAccount() Account { return lookupAccount(os.Getuid()) }

// lookupAccount returns the login name and full name of a user, or only the number if the user is unknown.
func lookupAccount(number int) Account {
	uid := strconv.Itoa(number)
	u, err := user.LookupId(uid)
	if err != nil && number == os.Getuid() {
		u, err = user.Current()
	}
	if err != nil {
		return Account{Name: uid}
	}
	name, _, _ := strings.Cut(u.Name, ",")
	name = strings.ReplaceAll(name, "&", strings.ToUpper(u.Username[:1])+u.Username[1:]) // see BSD passwd(5)
	return Account{Name: u.Username, FullName: name}
}

// forward sends the mail spooled on this host to the nodes until ctx is canceled.
func (p *program) forward(ctx context.Context) error {
	s, err := p.conf.newSender()
	if err != nil {
		return &exitError{Status: exitConfig, Err: err}
	}
	f := submit.Forwarder{
		Dir: submit.DropDir(p.conf.DropDir), Sender: func(uint32) *submit.Sender { return s },
		ReadCall: ReadCall, Log: slog.New(slog.NewTextHandler(p.stderr, nil)),
	}
	f.Run(ctx)
	return nil
}
