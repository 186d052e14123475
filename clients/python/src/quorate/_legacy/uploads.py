"""Uploads a large value to a node of release 0.5.0, which cannot resume."""

from .._http import Http, Query, parse
from .._source import Reader
from .._transfer import step
from ..verify.detached import LARGEST, PIECE


def upload_in_one_request(http: Http, root: str, query: Query, headers: dict[str, str], reader: Reader) -> object:
    path = f"{root}/app/uploads"
    # A refusal in the middle of a long body would reach this client only as a broken connection.
    with http.call():
        http.get(path, {**query, "size": reader.size or 0}, headers)
    length = {} if reader.size is None else {"Content-Length": str(reader.size)}

    def put() -> bytes:
        return http.send("PUT", path, query, headers | length, iter(lambda: reader.take(PIECE), b""))

    return parse(step(http, reader.size or LARGEST, put, reader.rewind))
