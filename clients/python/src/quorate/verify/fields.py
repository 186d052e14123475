"""Finds the term of an entry in an index.

A verifier must find the same term in any bytes as the nodes, and `json` differs from them in depth, numbers and
surrogates. `vectors/fields.json` compares the scanners.
"""

import json
import re

_LONGEST_FIELD = 128
_TOKEN = re.compile(
    r'[ \t\n\r]*("(?:[^"\\\x00-\x1f]|\\["\\/bfnrt]|\\u[0-9a-fA-F]{4})*+"'
    r"|-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?|true|false|null|[{}\[\]:,]|\Z)"
)
_TERM = re.compile(r'"|(?:-?[0-9]+|true|false)\Z')
_TEXT = re.compile(r"(?!null)")
SURROGATE = re.compile(r"[\ud800-\udfff]")
_ENDS = {"{": "}", "[": "]"}


def is_field(name: str) -> bool:
    is_text = not SURROGATE.search(name)
    return is_text and len(name.encode()) <= _LONGEST_FIELD and "=" not in name and all(name.split("."))


def _tokens(text: str) -> list[str]:
    """In reverse. The last is empty if the text ends there, and `?` before anything that is no JSON."""
    tokens, at = list[str](), 0
    while (found := _TOKEN.match(text, at)) and found[1]:
        tokens.append(found[1])
        at = found.end()
    return ["" if found else "?", *reversed(tokens)]


def _content(token: str) -> str:
    return SURROGATE.sub("\ufffd", json.loads(token)) if token.startswith('"') else token


def _find(text: str, path: list[str], kinds: re.Pattern[str]) -> str | None:
    tokens, found = _tokens(text), None
    # What closes the objects and lists around the present value, and how many of these are on the path.
    ends, on_path = list[str](), 0

    def take(token: str) -> bool:
        return tokens[-1] == token and bool(tokens.pop())

    while True:
        if ends and ends[-1] == "}":
            name, outer = tokens.pop(), len(ends) - 1
            if not name.startswith('"') or not take(":"):
                return None
            on_path = min(on_path, outer)
            if on_path == outer < len(path) and _content(name) == path[outer]:
                on_path, found = outer + 1, None
        if (token := tokens.pop()) in _ENDS:
            if not take(_ENDS[token]):
                ends.append(_ENDS[token])
                continue
        elif token in ("", "?", "}", "]", ":", ","):
            return None
        elif on_path == len(ends) == len(path):
            found = _content(token) if kinds.match(token) else None
        while ends and take(ends[-1]):
            ends.pop()
        if not ends:
            return found if tokens == [""] else None
        if not take(","):
            return None


def term_of(field: str | None, key: bytes, value: bytes) -> bytes | None:
    """The text of a field in a JSON value, or with None the part of the key before its first `/`."""
    if field is None:
        return key.partition(b"/")[0] if b"/" in key else None
    return _found(field, value, _TERM)


def text_of(field: str, value: bytes) -> bytes | None:
    """What a page compares: the term, or the text of any other number."""
    return _found(field, value, _TEXT)


def _found(field: str, value: bytes, kinds: re.Pattern[str]) -> bytes | None:
    try:
        found = _find(value.decode(), field.split("."), kinds)
    except UnicodeDecodeError:
        return None
    return None if found is None else found.encode()
