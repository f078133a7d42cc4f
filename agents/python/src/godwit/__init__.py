"""Runs jobs, projects and Python functions on a Godwit cluster, over its HTTP API."""

from ._client import Client, Project
from ._errors import APIError, Error, FetchConflict, JobFailed, Unreachable
from ._executor import Executor, TaskError
from ._files import Dataset, Volume
from ._jobs import Job, LogLine

__version__ = "0.7.0"

__all__ = [
    "APIError",
    "Client",
    "Dataset",
    "Error",
    "Executor",
    "FetchConflict",
    "Job",
    "JobFailed",
    "LogLine",
    "Project",
    "TaskError",
    "Unreachable",
    "Volume",
]
