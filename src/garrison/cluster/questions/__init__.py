"""The questions of tools and nodes with their answers, by topic. `garrison.ground.questions` describes a row."""
