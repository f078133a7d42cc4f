"""EverydayFeatures: checks that disturb no agent, on one cluster. Most are also part of a long scenario."""

from cluster import reachable
from datasets.content import restricted
from isolation.volumes import owners
from services.calls import containers, warm
from services.private_work import sharing, users
from services.updates import rolling

# `users` maps the users to root, so it follows the checks that expect a user namespace.
CHECKS = (reachable, containers, warm, rolling, restricted, owners, users, sharing)
