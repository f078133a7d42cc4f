"""What the stand-ins share."""
import re


class Failure(Exception):
    """An error in the cloud's own terms."""

    def __init__(self, status, code, message):
        super().__init__(message)
        self.status, self.code, self.message = status, code, message


def require(condition, status, code, message):
    if not condition:
        raise Failure(status, code, message)


class StandIn:
    """Time passes by one step with each request, so no change is complete when its request returns."""

    def __init__(self):
        self.now = 0
        # If this is a set, the first reply to each kind of change is lost, and the set remembers that.
        self.lost = None
        self.pending = []
        # Each is a pattern of a request, with 'throttle', a function to call before it is served, or None.
        self.faults = []
        # What does not fit the makers' models, or has crashed the stand-in. A provider's retry would hide it.
        self.problems = []

    def later(self, steps, change):
        self.pending.append((self.now + steps, change))

    def step(self):
        self.now += 1
        due = [change for time, change in self.pending if time <= self.now]
        self.pending = [entry for entry in self.pending if entry[0] > self.now]
        for change in due:
            change()

    def settle(self):
        while self.pending:
            self.step()

    def serve(self, request, is_write, answer):
        self.step()
        fault = next((entry for entry in self.faults if re.search(entry[0], request)), None)
        kind = fault and self.faults.pop(self.faults.index(fault))[1]
        if callable(kind):
            kind()
        if kind == 'throttle':
            raise Failure(*self.THROTTLED)
        reply = answer()
        if is_write and self.lost is not None and request not in self.lost:
            self.lost.add(request)
            raise Failure(502, 'BadGateway', 'The reply was lost.')
        return reply
