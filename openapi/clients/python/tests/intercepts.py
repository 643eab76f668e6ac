"""Parts for the option `intercept`, with which tests watch requests and make them fail."""

import json as json_module
from urllib.parse import parse_qsl

from oncelog import Response
from oncelog._transport.messages import NoResponse


def respond(status, *, json=None, body=b"", headers=None):
    return Response(status, headers or {}, body if json is None else json_module.dumps(json).encode())


def lost():
    """Returns the exception for a request that has got no response."""
    return NoResponse("reset")


def refused():
    """Returns the exception for a request that has got no connection."""
    return NoResponse("refused", may_be_sent=False)


def json_of(message):
    return json_module.loads(message.body or "{}")


def query_of(request):
    return dict(parse_qsl(request.target.partition("?")[2]))


def before(hook):
    """Returns an `intercept` that calls a hook with each request, before it is sent."""

    def intercept(request, send):
        hook(request)
        return send(request)

    return intercept


def after(hook):
    """Returns an `intercept` that calls a hook with each request and its response, which it may change."""

    def intercept(request, send):
        response = send(request)
        hook(request, response)
        return response

    return intercept


def answering(answer):
    """Returns an `intercept` that sends nothing, and responds with `answer(request)`."""
    return lambda request, _: answer(request)
