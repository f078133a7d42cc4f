"""The clients of the administrator's AWS account."""

import configparser
import functools
import os
from typing import Any

import botocore.session
from botocore.config import Config
from botocore.exceptions import ClientError

from .attempt import Failed


def code_of(error: Exception) -> str:
    return str(error.response.get("Error", {}).get("Code", "")) if isinstance(error, ClientError) else ""


def is_transient(error: Exception) -> bool:
    """Whether AWS gave no answer, was throttling, or had a fault of its own."""
    if not isinstance(error, ClientError):
        return True
    status: int = error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 500)
    return status >= 500 or status == 429 or "Throttl" in code_of(error)


def read_key(path: str) -> dict[str, str]:
    profiles = configparser.ConfigParser(interpolation=None)
    try:
        with open(path) as file:
            if os.fstat(file.fileno()).st_mode & 0o066:
                raise Failed(f"other users can read or change {path}; run chmod 600 on it")
            profiles.read_file(file)
        key = {name: profiles["default"][name] for name in ("aws_access_key_id", "aws_secret_access_key")}
    except OSError as error:
        raise Failed(f"cannot read `aws.credentials` from {path}: {error.strerror}") from None
    except (configparser.Error, KeyError, UnicodeError):
        # The parser's message would quote the file.
        raise Failed(f"{path} needs aws_access_key_id and aws_secret_access_key under [default]") from None
    token = profiles["default"].get("aws_session_token")
    return key | ({"aws_session_token": token} if token else {})


class Account:
    def __init__(self, settings: dict[str, str]) -> None:
        # Only the named file says who pays: neither ~/.aws nor the machine's metadata service is asked.
        os.environ.update(
            AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull, AWS_EC2_METADATA_DISABLED="true"
        )
        self.settings, self.key = settings, read_key(settings["credentials"])
        self.session = botocore.session.get_session()
        self.client = functools.cache(self.make_client)

    def make_client(self, service: str, attempts: int = 5, seconds: float = 60) -> Any:
        """A request that starts work needs `attempts=1`, because a repetition would run the program twice."""
        endpoint = self.settings["endpoint"]
        config = Config(
            retries={"mode": "standard", "total_max_attempts": attempts},
            connect_timeout=10,
            read_timeout=seconds,
            tcp_keepalive=True,
            signature_version="s3v4" if service == "s3" else None,
            s3={"addressing_style": "path" if endpoint else "virtual"},
            request_checksum_calculation="when_required",
            response_checksum_validation="when_required",
        )
        return self.session.create_client(
            service, self.settings["region"], endpoint_url=endpoint or None, config=config, **self.key
        )
