"""Checks the arguments of the calls on maps."""

from .errors import InvalidInput


def given_bytes(data: str | bytes) -> bytes:
    if not isinstance(data, str | bytes):
        raise InvalidInput(f"a key or value is of type {type(data).__name__}", "pass str or bytes")
    try:
        return data.encode() if isinstance(data, str) else data
    except UnicodeError:
        raise InvalidInput("a text has half of a surrogate pair, which UTF-8 cannot encode", "pass bytes") from None


def given_text(text: str, what: str) -> str:
    if not isinstance(text, str):
        raise InvalidInput(f"{what} is of type {type(text).__name__}", "pass str")
    return given_bytes(text).decode()


def given_map(map: str) -> str:
    return given_text(map, "the name of a map")
