// Package plot renders line and bar charts as standalone SVG, with linear or logarithmic axes.
package plot
