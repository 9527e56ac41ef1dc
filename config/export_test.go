package config

// Fixtures for the tests that import package scope, which imports this one.
const ExampleText, StandardNames = example, standardNames

var WriteConfig, LegacyNames = writeConfig, legacyNames
