"""One worker passes a result to the other, and a task raises."""

import operator

from configuration import client, cluster

client.wait_for_workers(2, timeout=120)
one, other = client.nthreads()
product = client.submit(operator.mul, 6, 7, workers=[one])
assert client.submit(operator.neg, product, workers=[other]).result(60) == -42
assert isinstance(client.submit(operator.truediv, 1, 0).exception(60), ZeroDivisionError)
client.close()
cluster.close()
