"""Hooks that `schema_test.py` loads into Schemathesis."""

from urllib.parse import parse_qsl, urlsplit

import schemathesis
from schemathesis.core.failures import AcceptedNegativeData


@schemathesis.hook
def filter_failure(context, failure, case, response):
    """Keeps every failure, except that the node accepted a request whose only fault is empty query parameters."""
    return not (isinstance(failure, AcceptedNegativeData) and has_only_empty_parameters(case, response))


def has_only_empty_parameters(case, response):
    """The node treats some empty parameters as absent, which OpenAPI cannot state. `minLength` forbids that."""
    invalid_parts = [location.value for location, part in case.meta.components.items() if part.mode.is_negative]
    if invalid_parts != ["query"]:
        return False
    never_empty = {it.name for it in case.operation.query if "minLength" in it.definition.get("schema", {})}
    # Such a parameter may also be repeated, and then the node reads only its last value.
    last_values = dict(parse_qsl(urlsplit(response.request.url).query, keep_blank_values=True))
    return bool(last_values) and not any(last_values.values()) and never_empty.isdisjoint(last_values)
