package sendmail

import (
	"strings"
)

// Mode is the operation that a command line requests.
type Mode int

// The operations of the sendmail command.
const (
	ModeDeliver     Mode = iota
	ModeSMTPSession      // speak SMTP on standard input and output
	ModeVerify           // report whether the addresses would be accepted
	ModeList             // list the queue
	ModeFlush            // retry queued messages
	ModeAliases          // rebuild the alias database (a no-op, since there is none)
	ModeVersion          // print the version
	ModeIgnore           // Exim's -N: deliver nothing
	ModeEximAction       // Exim's -M: act on queued messages
)

// CommandLine is a parsed sendmail command line.
type CommandLine struct {
	Mode Mode
	// Detail is the rest of a ModeList, ModeFlush or ModeEximAction option: "c" in -bpc, "Rexample.com" in -qRexample.com,
	// "rm" in -Mrm.
	Detail string
	// Arguments are the non-option arguments, usually unparsed recipients.
	Arguments []string
	// RecipientsFromHeader is true if the recipients are read from the header (-t).
	RecipientsFromHeader bool
	// IgnoreDots is true if a line with a single dot does not end the message (-i).
	IgnoreDots bool
	// Sender is the value of -f, or nil to use the calling account. FullName is the display name (-F).
	Sender   *string
	FullName string
	// QueueOnly is true if the message should be queued without immediate delivery (-odq).
	QueueOnly bool
	// Notify, Return and EnvelopeID are the DSN parameters, as in submit.Message.
	Notify, Return, EnvelopeID string
	Verbose                    bool

	exim, uucp bool
	// tempDir is where a large message is buffered, or "" for the default directory.
	tempDir string
}

// isExim reports whether the program was invoked as exim and should imitate its output.
func (c *CommandLine) isExim() bool { return c.exim }

// ParseCommandLine parses a command line. name is the name under which the program was invoked, such as sendmail or
// mailq.
func ParseCommandLine(name string, args []string) (*CommandLine, error) {
	c := &CommandLine{}
	switch name {
	case "mailq":
		c.Mode = ModeList
	case "newaliases":
		return &CommandLine{Mode: ModeAliases}, nil
	case "runq":
		c.Mode = ModeFlush
	case "rmail":
		c.IgnoreDots = true
		c.uucp = true
	case "exim", "exim4":
		c.exim = true
	}
	for len(args) > 0 && len(args[0]) > 1 && args[0][0] == '-' {
		word := args[0]
		args = args[1:]
		if word == "--" {
			break
		}
		var err error
		args, err = c.parseOptionWord(word[1:], args)
		if err != nil {
			return nil, err
		}
	}
	c.Arguments = args
	return c, nil
}

// The option letters, by how they take a value: attached or in the next argument, only attached, or not at
// all.
const (
	optionsWithValue         = "ABbCDeFfhLMNOoprRVX"
	optionsWithAttachedValue = "dq"
	optionsWithoutValue      = "cEGIiJmnsTtUvx"
)

// parseOptionWord parses the options in one argument and returns the remaining arguments.
func (c *CommandLine) parseOptionWord(word string, args []string) ([]string, error) {
	for word != "" {
		option := word[0]
		word = word[1:]
		switch {
		case c.exim && option == 'N':
			c.Mode = ModeIgnore
		case c.exim && (option == 'R' || option == 'S'):
			c.Mode = ModeFlush
			c.Detail = string(option) + word
			return args, nil
		case c.exim && option == 'M':
			c.Mode = ModeEximAction
			c.Detail = word
			return args, nil
		case c.exim && option == 'E': // a message ID may follow
			return args, nil
		case strings.IndexByte(optionsWithoutValue, option) >= 0:
			c.setFlag(option)
		case strings.IndexByte(optionsWithAttachedValue, option) >= 0:
			if option == 'q' && c.Mode == ModeDeliver {
				c.Mode = ModeFlush
				c.Detail = word
			}
			return args, nil
		case strings.IndexByte(optionsWithValue, option) < 0:
			return nil, exitErrorf(exitUsage, "unknown option -%c", option)
		case word != "":
			return c.setAttachedOption(option, word, args)
		case len(args) == 0:
			return nil, exitErrorf(exitUsage, "option -%c requires a value", option)
		default:
			return args[1:], c.setOption(option, args[0])
		}
	}
	return args, nil
}

// setFlag applies an option that takes no value. Options without an effect are ignored.
func (c *CommandLine) setFlag(option byte) {
	switch option {
	case 'i':
		c.IgnoreDots = true
	case 'I':
		c.Mode = ModeAliases
	case 't':
		c.RecipientsFromHeader = true
	case 'v':
		c.Verbose = true
	}
}

// eximOptionsWithArgument lists the values of Exim's -o that consume the next argument. -oB is handled
// separately, because its numeric argument is optional.
var eximOptionsWithArgument = map[string]bool{
	"A": true, "r": true, "s": true, "Ma": true, "Mai": true, "Mas": true, "Mi": true, "Mm": true, "Mr": true, "Ms": true, "Mt": true, "P": true, "X": true,
}

// setAttachedOption applies an option whose value is in the same argument, and returns the remaining
// arguments.
func (c *CommandLine) setAttachedOption(option byte, value string, args []string) ([]string, error) {
	if c.exim && option == 'o' && len(args) > 0 &&
		(eximOptionsWithArgument[value] || (value == "B" && args[0] != "" && strings.Trim(args[0], "0123456789") == "")) {
		args = args[1:]
	}
	return args, c.setOption(option, value)
}

// setOption applies an option with its value. The configuration and log files named by -C, -X and -O are never
// opened, because web applications pass untrusted input as options.
func (c *CommandLine) setOption(option byte, value string) error {
	switch option {
	case 'b':
		return c.setMode(value)
	case 'F':
		c.FullName = strings.Trim(value, `"`)
	case 'f', 'r':
		c.Sender = &value
	case 'o':
		if on, is := strings.CutPrefix(value, "i"); is { // -oi, -oitrue, -oiFalse
			c.IgnoreDots = on == "" || !strings.ContainsAny(on[:1], "FfNn0")
		}
		if strings.HasPrefix(value, "d") {
			c.QueueOnly = value == "dq"
		}
	case 'O':
		name, on, _ := strings.Cut(value, "=")
		if strings.EqualFold(name, "IgnoreDots") {
			c.IgnoreDots = on == "" || strings.ContainsAny(on[:1], "TtYy1")
		}
	case 'N':
		return c.setNotify(value)
	case 'R':
		c.Return = strings.ToUpper(value)
		if c.Return != "FULL" && c.Return != "HDRS" {
			return exitErrorf(exitUsage, "invalid -R value %q: use full or hdrs", value)
		}
	case 'V':
		c.EnvelopeID = value
	}
	return nil
}

// setNotify validates and stores the DSN NOTIFY value given with -N.
func (c *CommandLine) setNotify(value string) error {
	c.Notify = strings.ToUpper(strings.ReplaceAll(value, " ", ""))
	for word := range strings.SplitSeq(c.Notify, ",") {
		switch word {
		case "SUCCESS", "FAILURE", "DELAY": // valid in any combination
		case "NEVER":
			if c.Notify == word {
				continue
			}
			fallthrough
		default:
			return exitErrorf(exitUsage, "invalid -N value %q: use never, or a list of success, failure and delay", value)
		}
	}
	return nil
}

// setMode selects the operation given with -b.
func (c *CommandLine) setMode(value string) error {
	switch {
	case value == "m" || value == "a" || (value == "nq" && c.exim):
		c.Mode = ModeDeliver
	case value == "s":
		c.Mode = ModeSMTPSession
	case value == "i":
		c.Mode = ModeAliases
	case value == "v", value == "vs", value == "t" && c.exim:
		c.Mode = ModeVerify
	case value == "V":
		c.Mode = ModeVersion
	case strings.HasPrefix(value, "p"):
		c.Mode = ModeList
		c.Detail = value[1:]
	case value == "P":
		c.Mode = ModeList
		c.Detail = "c"
	case value == "d" || value == "D":
		return exitErrorf(exitUsage, "-b%s is not supported: start the node with \"quorumta serve\" or \"systemctl start quorumta\"", value)
	default:
		return exitErrorf(exitUsage, "unknown option -b%s", value)
	}
	return nil
}
