"""Hooks that `schema_test.py` loads into Schemathesis."""

from urllib.parse import parse_qsl, urlsplit

import schemathesis
from schemathesis.core.failures import AcceptedNegativeData


@schemathesis.hook
def filter_failure(context, failure, case, response):
    """Allows the node to accept an empty query parameter. OpenAPI cannot state that the node treats it as absent."""
    if not isinstance(failure, AcceptedNegativeData):
        return True
    last_values = dict(parse_qsl(urlsplit(response.request.url).query, keep_blank_values=True))
    has_only_empty_parameters = bool(last_values) and not any(last_values.values())
    return not has_only_empty_parameters
