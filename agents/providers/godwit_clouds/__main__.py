"""Runs one action of the cloud that the argument names."""

import logging
import os
import sys

from .actions import main

# The SDKs' logs can quote requests, which hold secrets.
logging.disable()
status, text = main(sys.argv[1], os.environ)
print(text, end="", file=sys.stderr if status else sys.stdout)
sys.exit(status)
