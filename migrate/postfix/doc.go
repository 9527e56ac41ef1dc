// Package postfix converts main.cf and master.cf to a quorumta configuration.
//
// It expands parameters, applies defaults and orders restrictions as Postfix does. Tables become lookups or
// inline expressions, restrictions become policy rules, and address classes become routers. Calls to Convert
// share no state.
package postfix
