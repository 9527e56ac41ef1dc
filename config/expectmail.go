package config

import (
	"strconv"
	"time"

	"quorumta/config/value"
	"quorumta/mail"
)

// ExpectedMail names an application whose silence raises an alert.
type ExpectedMail struct {
	Application string         `yaml:"application" type:"application" required:"true" show:"shown" doc:"A name such as ~billing~, ~login:NAME~ or ~client:ADDRESS~, as ~quorumta top --by application~ prints it"`
	Every       value.Duration `yaml:"every" required:"true" min:"1m" doc:"Longest normal time between two of its messages" hint:"for a daily job, use 26h"`
}

// ExpectedApplications maps the applications in expect_mail to their longest normal silence.
func (f *File) ExpectedApplications() map[string]time.Duration {
	all := map[string]time.Duration{}
	for _, e := range f.ExpectMail {
		if application, err := mail.ParseApplication(e.Application); err == nil {
			all[application.String()] = time.Duration(e.Every)
		}
	}
	return all
}

// checkExpectMail validates the expect_mail section.
func (c *checker) checkExpectMail() {
	seen := map[mail.Application]bool{}
	for i, e := range c.file.ExpectMail {
		path := "expect_mail[" + strconv.Itoa(i) + "]"
		application, err := mail.ParseApplication(e.Application)
		switch {
		case err != nil:
			c.errorAt(path+".application", err.Error(), "quorumta top --by application lists the applications")
		case application.Kind == mail.KindSystem:
			c.errorAt(path+".application", "the relay's own mail cannot be expected", "name an application that submits mail")
		case seen[application]:
			c.errorAt(path+".application", "the application "+application.String()+" is listed more than once", "remove one entry")
		}
		seen[application] = true
	}
}
