// Package arch tests the structure of the code and the documentation: the allowed imports,
// the purity of the core, the size limits, and that the code which the documentation mentions
// exists. It contains only tests.
package arch
