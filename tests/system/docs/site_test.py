"""The manual's site builds, has no broken link, and can be searched. Its generated parts are current.

usage: site_test.py BUILD_FOLDER [TEST...]
"""
import functools
import http.server
import re
import runpy
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

from browser import Browser

ROOT = Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / "tests/support/python"))
from client_errors_page import PATH, SECTIONS, errors_in  # noqa: E402
from member import wait_until  # noqa: E402

BUILD = Path(sys.argv.pop(1))
BUILDER = runpy.run_path(str(ROOT / "scripts/docs/build-site"))


class Sources(unittest.TestCase):
    def test_generated_files_are_current(self):
        subprocess.run([ROOT / "scripts/docs/generate", "--check", BUILD / "bin/quoratectl"], check=True)

    def test_every_finding_of_the_shared_cases_has_a_section(self):
        """The generator finds the kinds by a pattern, which a new way to raise one could escape."""
        cases = "".join(re.findall(r'"findings": \[(.*?)\]', (ROOT / "tests/tools/testdata/findings.json").read_text(),
                                   re.S))
        kinds = set(re.findall(r'"([a-z-]+)', cases))
        self.assertIn("no-spare", kinds)
        sections = set(re.findall("^## (.*)", (ROOT / "docs/reference/findings.md").read_text(), re.M))
        self.assertEqual(kinds - sections, set())

    def test_lists_get_four_spaces_and_blank_lines(self):
        page = "Text\n- a\n  - b\n\n1. c\n   d\n\n   ```sh\n   e\n     - f\n   ```\n2. g\n\nup to\n310. h"
        self.assertEqual("\n".join(BUILDER["adapt_markdown"](page)),
                         "Text\n\n- a\n    - b\n\n1. c\n    d\n\n    ```sh\n    e\n      - f\n    ```\n\n2. g\n\n"
                         "up to\n310. h")

    def test_broken_links_and_foreign_resources_are_found(self):
        site = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (site / "a.html").write_text('<a id="top" href="#top"></a><a href="a.html#gone"></a><a href="b.html"></a>'
                                     '<a href="https://a.example/"></a><script src="//b.example/c.js"></script>')
        self.assertEqual(list(BUILDER["find_problems"](site)),
                         ["a.html loads //b.example/c.js from another host",
                          "a.html links to a.html#gone, which has no such anchor",
                          "a.html links to b.html, which does not exist"])


class QuietHandler(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class Site(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.site = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        subprocess.run([ROOT / "scripts/docs/build-site", cls.site], check=True)
        server = cls.enterClassContext(http.server.ThreadingHTTPServer(
            ("127.0.0.1", 0), functools.partial(QuietHandler, directory=cls.site)))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        cls.addClassCleanup(server.shutdown)
        cls.url = f"http://127.0.0.1:{server.server_port}/"

    def test_every_alert_has_its_anchor(self):
        links = re.findall(r"runbook_url: .*/quorate/(docs/.*)\.md#(.*)",
                           (ROOT / "packaging/helm/prometheus-alerts.yml").read_text())
        self.assertTrue(links)
        for page, anchor in links:
            self.assertIn(f'id="{anchor}"', (self.site / f"{page}.html").read_text(), anchor)

    def open_search(self, browser):
        browser.evaluate("document.querySelector('.md-header label[for=__search]').click()")
        # In Material 8.2, the search never starts if a query is typed before its worker has loaded.
        wait_until(lambda: "Type to start" in browser.evaluate(
            "document.querySelector('.md-search-result__meta').textContent"), "the search to be ready", 90, pause=0.2)

    def search(self, browser, query, section, pages):
        def first_results():
            links = browser.evaluate(f"[...document.querySelectorAll('.md-search-result__item')].slice(0, {pages})"
                                     ".flatMap((page) => [...page.querySelectorAll('a')].map((link) => link.href))")
            return [re.sub(r"\?[^#]*", "", link).removeprefix(self.url + "docs/") for link in links]

        browser.type(".md-search__input", "zzzzzz")  # so that no earlier result counts
        wait_until(lambda: not first_results(), "the results to vanish", 90)
        browser.type(".md-search__input", query)
        wait_until(lambda: section in first_results(), f"the search for {query} to find {section}", 90)

    def test_search_in_a_phones_window(self):
        browser = self.enterContext(Browser())
        browser.open(self.url + "docs/operate/backends.html", width=390)
        self.assertLessEqual(browser.evaluate("document.documentElement.scrollWidth"), 390)
        self.open_search(browser)
        errors = {error: f"{PATH[5:-3]}.html#{title.lower().replace(',', '').replace(' ', '-')}"
                  for title in SECTIONS for error in errors_in(title)}
        for query, section in [*errors.items(), *{
            "--cipher-suites": "operate/tls.html#restricting-cipher-suites-and-tls-versions",
            "--force-new-cluster": "operate/recovery.html#steps",
            "ETCD_SNAPSHOT_COUNT": "reference/flags.html#member",
            "QuorateQuorumLost": "operate/runbooks.html#quoratequorumlost",
            "etcdserver: mvcc: database space exceeded": "operate/troubleshooting.html#the-quota-is-exceeded",
            "rpc error: code = DeadlineExceeded desc = context deadline exceeded":
                "operate/client-errors.html#context-deadline-exceeded",
            "grpc: received message larger than max (3000008 vs. 2097152)": "operate/client-errors.html#too-large",
            "no-spare": "reference/findings.html#no-spare",
        }.items()]:
            self.search(browser, query, section, pages=4)
        for query, section in {
            "change engine": "operate/backends.html#changing-the-storage-engine",
            "watch": "start/concepts.html#watches",
            "ttl": "start/concepts.html#leases",
            "lock": "recipes/lock.html",
            "service discovery": "recipes/service-discovery.html",
            "defragmentation": "operate/operations.html#defragmentation",
            "encryption at rest": "operate/security.html#encryption-at-rest",
            "connection refused": "operate/client-errors.html#connection-refused-or-an-unknown-method",
        }.items():
            self.search(browser, query, section, pages=3)
        self.assertEqual([url for url in browser.requests if not url.startswith((self.url, "data:"))], [])

    def test_pages_in_a_laptops_window(self):
        browser = self.enterContext(Browser())
        for page in ("index", "docs/architecture", "docs/recipes/index", "docs/start/tutorial"):
            browser.open(f"{self.url}{page}.html", width=1366)
            cut_off = browser.evaluate("[...document.querySelectorAll('pre > code')]"
                                       ".filter((code) => code.scrollWidth > code.clientWidth).map((c) => c.innerText)")
            self.assertEqual(cut_off, [])
        self.assertRegex(browser.evaluate("document.querySelector('.md-header__topic').innerText"), r"Quorate \d")

        def copy(text):
            """What the button of the block with that text copies, or None if it is hidden."""
            block = f"[...document.querySelectorAll('pre')].find((block) => block.innerText.includes({text!r}))"
            button = block + ".querySelector('[data-clipboard-target]')"
            # The theme adds the button only when its block is visible.
            wait_until(lambda: browser.evaluate(f"{block}.scrollIntoView({{block: 'center'}}), !!{button}"), "a button")
            return browser.evaluate(f"((it) => it.offsetParent && (it.click(), it.dataset.clipboardText))({button})")

        self.assertEqual(copy("local-cluster"), "quoratectl local-cluster --data-dir=demo --port=12379")
        self.assertRegex(copy("quoratectl txn"), r'(?s)\Aquoratectl txn <<END\nvalue\("/app/color"\).*\n\nEND\Z')
        self.assertIsNone(copy("DELETE"))

        browser.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": "dark"}])
        browser.evaluate("localStorage.clear()")
        browser.open(self.url + "docs/reference/performance.html", width=1366)
        wait_until(lambda: browser.evaluate("document.body.dataset.mdColorScheme") == "slate", "the dark theme")
        self.assertEqual(browser.evaluate("getComputedStyle(document.querySelector('td.figure')).whiteSpace"), "nowrap")


if __name__ == "__main__":
    unittest.main()
