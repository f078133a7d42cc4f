"""Runs a command beside the stand-ins, which lose the first reply to each change. It fails if anything is left in them.

GODWIT_STAND_INS names a folder with `providers`, and with CLOUD.settings and CLOUD.options in lines of KEY=VALUE.
"""
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from .server import Server

with tempfile.TemporaryDirectory(prefix='godwit-stand-ins.') as name:
    # A copy, because the agent runs no program from a checkout that others can write.
    shutil.copytree(sys.argv[1], Path(name, 'providers'))
    subprocess.run(['chmod', '-R', 'go-w', name], check=True)
    server = Server(Path(name))
    for key, cloud in server.clouds.items():
        cloud.lost = set()
        for suffix, values in ('settings', server.settings(key) | {'python': sys.executable}), ('options', cloud.OPTIONS):
            Path(name, f'{key}.{suffix}').write_text(''.join(f'{key}={value}\n' for key, value in values.items()))
    status = subprocess.run(sys.argv[2:], env=os.environ | {'GODWIT_STAND_INS': name}, check=False).returncode
    problems = [f'{key}: {problem}' for key, cloud in server.clouds.items() for problem in cloud.problems]
    problems += [f'{key}: {left} is left' for key, cloud in server.clouds.items() for left in cloud.leftovers()]
sys.exit('\n'.join(problems) or status)
