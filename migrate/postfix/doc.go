// Package postfix converts main.cf and master.cf to a quorumta configuration, and queries a temporary Postfix
// instance.
//
// It expands parameters, applies defaults and orders restrictions as Postfix does. Tables become lookups or inline
// expressions, restrictions become policy rules, and address classes become routers. Calls to Convert share no
// state.
//
// The temporary instance shows what a configuration does with mail. It has its own queue, listens only on Unix
// sockets, and discards mail instead of delivering it. It reads the real lookup tables and queries DNS as the
// restrictions demand, but contacts no milter or policy service.
package postfix
