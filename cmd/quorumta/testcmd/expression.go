package testcmd

import (
	"fmt"

	"quorumta/cmd/quorumta/cli"
	"quorumta/config"
	"quorumta/mail"
	"quorumta/toolchain/compile"
)

// expressionCmd implements "quorumta test expr", the equivalent of Exim's -be.
type expressionCmd struct {
	Expression string `arg:"" help:"CEL condition, or CEL expression that returns a string."`
	Rcpt       string `help:"Recipient address." placeholder:"ADDRESS"`
	messageFlags
	Config string `help:"Configuration file with any networks, lists and lookup tables used in the expression." type:"existingfile" default:"/etc/quorumta/quorumta.yaml"`
	Node   string `help:"Node to use if the configuration file defines several nodes. Default: the value of the file's \"node\" setting, or else the first node listed."`
	JSON   bool   `help:"Print the output as JSON." name:"json"`
}

// Run evaluates the expression as a condition or, if it is not one, as a string, and prints the result.
func (c *expressionCmd) Run(s cli.Streams) error {
	to, err := mail.ParseAddress(c.Rcpt)
	if err != nil {
		return cli.UsageError{Text: fmt.Sprintf("--rcpt %s: %v", c.Rcpt, err)}
	}
	input, err := c.policyInput(to)
	if err != nil {
		return err
	}
	f, err := config.LoadAny(c.Config, c.Node)
	if err != nil {
		return err
	}
	opened, err := compile.OpenTables(f)
	if err != nil {
		return err
	}
	defer opened.Discard()
	var result any
	condition, compileErr := f.Env().Condition(c.Expression, config.RouterConditionGroups()...)
	if compileErr == nil {
		result, err = condition.Eval(input)
	} else if text, stringErr := f.Env().Text(c.Expression, config.RouterConditionGroups()...); stringErr == nil {
		result, err = text.Eval(input)
	} else {
		return compileErr
	}
	if err != nil {
		return err
	}
	if c.JSON {
		return cli.PrintJSON(s.Out, map[string]any{"result": result})
	}
	_, err = fmt.Fprintln(s.Out, result)
	return err
}
