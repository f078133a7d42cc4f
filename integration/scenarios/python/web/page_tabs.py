"""WebTabs: more tabs than the browser has connections."""

from cluster import Cluster
from web.page_use import several_tabs
from web.tabs import web


def ten_tabs(cluster: Cluster) -> None:
    """Ten tabs follow a log, although the browser opens only six connections."""
    with web(cluster) as server:
        several_tabs(cluster, server, server.sign_in(), 10)


CHECKS = [ten_tabs]
