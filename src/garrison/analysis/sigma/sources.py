DECODER_SOURCE = "decoder/"
SOURCES = frozenset()


def is_known_source(source):
    return True


def get_source_fields(source):
    return None
