"""The error that stops a run before it has changed anything."""


class Refusal(Exception):
    """Its text names the cause and the cure."""
