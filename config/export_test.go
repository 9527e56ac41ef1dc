package config

// Fixtures for the tests in package config_test.
const ExampleText, StandardNames = example, standardNames

var WriteConfig, LegacyNames = writeConfig, legacyNames
