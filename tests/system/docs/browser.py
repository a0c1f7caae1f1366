"""One page in Chromium, driven through the pipe of its DevTools protocol."""
import contextlib
import json
import os
import shutil
import subprocess
import tempfile


class Browser(contextlib.AbstractContextManager):
    def __init__(self):
        program = (os.environ.get("QUORATE_CHROMIUM") or shutil.which("chromium-headless-shell")
                   or shutil.which("chromium"))
        assert program, "there is no chromium on the PATH; run ./dev deps, or set QUORATE_CHROMIUM"
        self.profile = tempfile.TemporaryDirectory(ignore_cleanup_errors=True)
        # Chromium reads descriptor 3 and writes descriptor 4. It exits when the pipe closes.
        self.process = subprocess.Popen(
            ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1', "sh", program, "--headless", "--no-sandbox",
             "--disable-gpu", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
             "--remote-debugging-pipe", f"--user-data-dir={self.profile.name}"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.unread, self.last_id, self.session, self.requests = b"", 0, {}, []
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **target)
        self.call("Page.enable")
        self.call("Network.enable")

    def receive(self):
        while b"\0" not in self.unread:
            data = self.process.stdout.read1()
            assert data, "Chromium has exited"
            self.unread += data
        text, self.unread = self.unread.split(b"\0", 1)
        message = json.loads(text)
        if message.get("method") == "Network.requestWillBeSent":
            self.requests.append(message["params"]["request"]["url"])
        return message

    def call(self, method, **parameters):
        self.last_id += 1
        request = {"id": self.last_id, "method": method, "params": parameters, **self.session}
        self.process.stdin.write(json.dumps(request).encode() + b"\0")
        self.process.stdin.flush()
        while (message := self.receive()).get("id") != self.last_id:
            pass
        assert "error" not in message, message
        return message["result"]

    def open(self, url, width=1300):
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=900, deviceScaleFactor=1, mobile=False)
        self.call("Page.navigate", url=url)
        while self.receive().get("method") != "Page.loadEventFired":
            pass

    def evaluate(self, expression):
        result = self.call("Runtime.evaluate", expression=expression, returnByValue=True)
        assert "exceptionDetails" not in result, result
        return result["result"].get("value")

    def type(self, selector, text):
        self.evaluate(f"{{ const input = document.querySelector({json.dumps(selector)}); input.focus(); "
                      "input.select(); }")
        self.call("Input.insertText", text=text)
        self.call("Input.dispatchKeyEvent", type="keyUp")

    def __exit__(self, *_):
        self.process.communicate(timeout=60)
        self.profile.cleanup()
