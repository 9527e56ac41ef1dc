// Package sendmail reads sendmail.mc, or what a sendmail.cf made of it names, and says the same in
// a configuration of ours.
package sendmail
