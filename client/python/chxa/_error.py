# SPDX-License-Identifier: Apache-2.0
"""The base of all errors."""


class Error(Exception):
    """An error of chxad or of this package. chxa.errors has a subclass for each code."""

    code = "UNKNOWN_CODE"
    retryable = False  # the same call may succeed later; the package has retried it already
    outcome_known = False  # False: the request may have been carried out
    state: str | None = None  # of the transaction, if the node has named it
    causes: tuple[str, ...] = ()  # what the message means, for programs; proto/causes.def lists them
    retry_after_seconds = 0  # from the answer's Retry-After

    def __str__(self) -> str:
        return f"{self.code}: {super().__str__()}"
