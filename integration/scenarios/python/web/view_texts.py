"""Prints the text of a view once it shows what is awaited: view_texts.py LINK VIEW AWAITED ... VIEW AWAITED

It is for checks that run without Playwright. The output is a JSON object with a text for each view.
"""

import json
import sys

from expectations import expect
from web.browser import chromium
from web.tabs import Window, expect_accessible, photograph, visit


def main(link: str, *words: str) -> None:
    texts = {}
    with chromium() as browser:
        window = Window(browser, link.partition("#")[0])
        page = window.open(link)
        page.get_by_role("navigation").wait_for()
        for view, awaited in zip(words[::2], words[1::2], strict=True):
            visit(page, view)
            page.get_by_role("main").get_by_text(awaited).first.wait_for()
            texts[view] = page.get_by_role("main").text_content()
            photograph(page, f"hpc-{view.replace('/', '-')}")
            expect_accessible(page)
        expect(not window.faults, f"the page has had errors: {window.faults}")
    print(json.dumps(texts))


main(*sys.argv[1:])
