"""Runs one attempt of a function's call in AWS Lambda or AWS Batch, for the agent."""
