"""The pages about rules, decoders and lists, with the log test and rehearsals (rule backtests)."""
