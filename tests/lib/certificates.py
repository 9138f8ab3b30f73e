# SPDX-License-Identifier: Apache-2.0
"""Certificates for tests, made by openssl."""
import itertools
import ssl
import subprocess
import time

NEW_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
_numbers = itertools.count(1)


def openssl(*words):
    subprocess.run(["openssl", *map(str, words)], check=True, capture_output=True)


class Authority:
    """A CA whose files are in the folder."""

    def __init__(self, folder):
        self.stem = folder / f"ca{next(_numbers)}"
        self.certificate, self.key = f"{self.stem}.pem", f"{self.stem}.key"
        openssl("req", "-x509", *NEW_KEY, "-days", 30, "-subj", "/CN=chxa test CA", "-addext", "keyUsage=critical,keyCertSign",
                "-keyout", self.key, "-out", self.certificate)

    def issue(self, names="IP:127.0.0.1,DNS:localhost", days=30):
        """A certificate for these names, and its key: the two files. days=-1: it has expired."""
        stem = f"{self.stem}-{next(_numbers)}"
        request, certificate, key = f"{stem}.csr", f"{stem}.pem", f"{stem}.key"
        openssl("req", "-new", *NEW_KEY, "-subj", "/CN=chxa test", "-addext", f"subjectAltName={names}", "-keyout", key, "-out", request)
        openssl("x509", "-req", "-in", request, "-CA", self.certificate, "-CAkey", self.key, "-days", max(days, 0),
                "-copy_extensions", "copy", "-out", certificate)
        if days < 0:  # a new OpenSSL makes none that ends before it begins
            time.sleep(1)
        return certificate, key

    def context(self, *client_certificate):
        """For Python's clients: trusts this authority, and shows a certificate if one is given."""
        context = ssl.create_default_context(cafile=self.certificate)
        if client_certificate:
            context.load_cert_chain(*client_certificate)
        return context
