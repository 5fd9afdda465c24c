"""The pages about rules, decoders and lists, with their tests and rehearsals."""
