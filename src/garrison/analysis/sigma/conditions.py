MAX_DEPTH = 60
TOO_DEEP = "the condition has too many nested levels"


def check_formula(formula) -> None:
    pass
