"""The kinds of destinations. `garrison.outputs.catalog` imports each one only when an output uses it."""
