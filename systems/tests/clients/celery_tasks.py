"""A worker of Celery that squares numbers. Without arguments, this is a producer that takes one request from each line of its input."""

import json
import os
import sys

from celery import Celery

URL = ";".join(f"sentinel://{address}" for address in os.environ["SENTINELS"].split(","))
OPTIONS = {"master_name": os.environ["SET_NAME"]}

app = Celery("squares", broker=URL, backend=URL)
app.conf.update(broker_transport_options=OPTIONS, result_backend_transport_options=OPTIONS, worker_proc_alive_timeout=60)


@app.task
def square(number):
    return number**2


def answer(request):
    match request.split():
        case ["add", queue, first, end]:
            return [square.apply_async([number], queue=queue, task_id=f"task-{number}").id for number in range(int(first), int(end))]
        case ["results", count]:
            return [app.backend.get_task_meta(f"task-{number}", cache=False)["result"] for number in range(int(count))]
    raise ValueError(f"unknown request: {request}")


if sys.argv[1:]:
    app.worker_main(sys.argv[1:])
else:
    for line in sys.stdin:
        print("=>", json.dumps(answer(line)), flush=True)
