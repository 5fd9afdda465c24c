"""The questions of tools and nodes with their answers, by topic. `garrison.core.rpc` describes a row."""
