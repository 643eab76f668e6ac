"""Requests to the server, with retries."""

from __future__ import annotations

import logging
import random
import re
import time
from decimal import Decimal
from itertools import count
from typing import Any

import httpx

_logger = logging.getLogger("oncelog")


class Error(Exception):
    """A request was refused, or not answered in time."""

    code: str  #: such as "unknown-topic"; the server's pages under /problems explain each code
    outcome: str  #: "not-applied": nothing was stored; "unknown": the record may have been stored
    problem: dict[str, Any]  #: all members of the server's answer, such as "earliestOffset"

    def __init__(self, code: str, detail: str, outcome: str, retryable: bool = False, **problem: Any) -> None:
        super().__init__(code, detail, outcome)  # what pickle needs, so that it can leave a process
        self.code, self.outcome, self.retryable, self.problem = code, outcome, retryable, problem

    def __str__(self) -> str:
        return f"{self.args[1]} ({self.code})"


def _blames_a_record(error: Error) -> bool:
    """The server refuses such a body every time, so no earlier attempt can have been stored either."""
    return any(member["pointer"].startswith("/records/") for member in error.problem.get("errors", ()))


# The server has forgotten earlier batches, so a retry cannot help. An earlier attempt may be stored all the same.
GAP = "out-of-order-sequence"


def _integer(digits: str) -> int | Decimal:
    try:
        return int(digits)
    except ValueError:  # it has more digits than Python allows; the other records have to be read all the same
        return Decimal(digits)


class Server:
    def __init__(self, url: str, token: str | None, options: dict[str, Any]) -> None:
        token = (token or "").strip()  # it may come from a file
        if not re.fullmatch(r"[!-~]*", token):  # httpx would put it into its error
            raise ValueError("the token contains a space, a line break or a character that is not ASCII")
        self.http = httpx.Client(base_url=url if "://" in url else f"http://{url}", **{"timeout": 30, **options})
        if token:
            self.http.headers["Authorization"] = f"Bearer {token}"

    def call(self, method: str, path: str, member: str, deadline: float, **request: Any) -> Any:
        """Sends a request and retries it until the deadline. A valid answer has the given member."""
        maybe_applied = False
        for tries in count():
            try:
                return self._try(method, path, member, **request)
            except Error as error:
                maybe_applied = (maybe_applied or error.outcome != "not-applied") and not _blames_a_record(error)
                pause = max(0.125 * 2 ** min(tries, 4) * random.uniform(0.8, 1.2), error.problem.get("retryAfter", 0))
                if not error.retryable or error.code == GAP or time.monotonic() + pause > deadline:
                    error.outcome = "unknown" if maybe_applied else error.outcome
                    raise
                if tries == 0:
                    _logger.warning("%s; trying again", error)
            time.sleep(pause)

    def _try(self, method: str, path: str, member: str, **request: Any) -> Any:
        try:
            answer = self.http.request(method, path, **request)
        except httpx.RequestError as error:
            unsent = isinstance(error, (httpx.ConnectError, httpx.ConnectTimeout))
            detail = f"no {'connection to' if unsent else 'answer from'} {self.http.base_url}: {error or repr(error)}"
            raise Error("unreachable", detail, "not-applied" if unsent else "unknown", retryable=True) from error
        try:
            body = answer.json(parse_int=_integer)
        except ValueError:
            body = None
        after = answer.headers.get("Retry-After", "")
        known = {"status": answer.status_code, "retryAfter": int(after) if after.isdigit() else 0}
        if isinstance(body, dict) and answer.is_success and member in body:
            if "Next-Cursor" in answer.headers:
                body["cursor"] = answer.headers["Next-Cursor"]
            return body
        if isinstance(body, dict) and not answer.is_success and "outcome" in body:
            raise Error(**{**body, **known})
        passing = answer.is_success or answer.is_server_error or answer.status_code in (408, 425, 429)
        detail = f"{answer.url} answered {answer.status_code} {answer.reason_phrase}, not as an oncelog server does"
        raise Error("foreign-answer", detail, "unknown", passing, **known)
