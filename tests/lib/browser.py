# SPDX-License-Identifier: Apache-2.0
"""Debian's Chromium without a window, told what to do over a pipe (the DevTools protocol): nothing else is needed for it."""
import base64
import contextlib
import json
import os
import select
import signal
import subprocess
import tempfile
import time

SECONDS = 240


class Browser:
    """One page. With JavaScript off, as our pages want none; what `run` is given still runs."""

    def __init__(self):
        self.home = tempfile.TemporaryDirectory(prefix="chxa-browser-", ignore_cleanup_errors=True)
        read, their_write = os.pipe()
        their_read, write = os.pipe()

        def pipes():  # it reads from 3 and writes to 4
            given = os.dup(their_read), os.dup(their_write)
            for ours, wanted in zip(given, (3, 4)):
                os.dup2(ours, wanted, inheritable=True)

        self.process = subprocess.Popen(
            ["chromium", "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
             "--disable-background-networking", "--disable-component-update", "--hide-scrollbars", "--remote-debugging-pipe",
             f"--user-data-dir={self.home.name}", "about:blank"],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, preexec_fn=pipes, close_fds=False, start_new_session=True)
        os.close(their_read)
        os.close(their_write)
        self.read, self.write = read, write
        self.buffer, self.events, self.number, self.session = b"", [], 0, None
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self.session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        for domain in ("Page", "Runtime", "Log"):
            self.call(f"{domain}.enable")
        self.call("Emulation.setScriptExecutionDisabled", value=True)

    def _message(self, deadline):
        while b"\0" not in self.buffer:
            left = deadline - time.monotonic()
            assert left > 0 and select.select([self.read], [], [], left)[0], "the browser does not answer"
            data = os.read(self.read, 1 << 20)
            assert data, "the browser has ended"
            self.buffer += data
        message, self.buffer = self.buffer.split(b"\0", 1)
        return json.loads(message)

    def call(self, method, **params):
        self.number += 1
        request = {"id": self.number, "method": method, "params": params}
        if self.session:
            request["sessionId"] = self.session
        os.write(self.write, json.dumps(request).encode() + b"\0")
        deadline = time.monotonic() + SECONDS
        while True:
            message = self._message(deadline)
            if message.get("id") == self.number:
                assert "error" not in message, (method, message)
                return message["result"]
            self.events.append(message)

    def _loaded(self):
        deadline = time.monotonic() + SECONDS
        while not any(event.get("method") == "Page.loadEventFired" for event in self.events):
            self.events.append(self._message(deadline))

    def open(self, url):
        self.events.clear()
        assert "errorText" not in self.call("Page.navigate", url=url)
        self._loaded()

    def run(self, script):
        result = self.call("Runtime.evaluate", expression=script, returnByValue=True)
        assert "exceptionDetails" not in result, result
        return result["result"].get("value")

    def click(self, text):
        """The link or button with that text, which leads to another page; or what opens with it."""
        self.events.clear()
        found = self.run(f"""(() => {{
            const all = [...document.querySelectorAll("a, button, summary")];
            const one = all.find(e => e.textContent.trim() === {json.dumps(text)} && e.checkVisibility());
            one?.click();
            return one?.tagName; }})()""")
        assert found, f"there is no {text!r}:\n{self.text()}"
        if found != "SUMMARY":
            self._loaded()

    def fill(self, name, value):
        self.run(f"document.querySelector('.end[open] [name={name}]').value = {json.dumps(value)}; 1")

    def text(self):
        return self.run("document.body.innerText")

    def looks(self, width, dark=False):
        """As on a screen of that width."""
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=800, deviceScaleFactor=1, mobile=width < 500)
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": "dark" if dark else "light"}])

    def screenshot(self, path):
        shot = self.call("Page.captureScreenshot", captureBeyondViewport=True, format="png")
        with open(path, "wb") as file:
            file.write(base64.b64decode(shot["data"]))

    def close(self):
        self.process.terminate()
        self.process.wait(20)
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)  # what it has started may still write into its home
        os.close(self.read)
        os.close(self.write)
        self.home.cleanup()
