# SPDX-License-Identifier: Apache-2.0
"""A driver that runs several jobs at once, until spark_faults.py kills it.

Arguments: the connector's jar, a folder, and the jobs as JSON.
"""

import json
import pathlib
import sys
import threading

import spark_session


def run(spark, job):
    """A stream has a source and a checkpoint."""
    if "source" in job:
        spark_session.run_stream(spark_session.stream_of(spark, job["source"]), job["checkpoint"], **job["options"])
    else:
        spark_session.numbers(spark, 300).write.format("chxa").mode("append").options(**job["options"]).save()


if __name__ == "__main__":
    session = spark_session.start(sys.argv[1], pathlib.Path(sys.argv[2]), "local[8]")
    for one in json.loads(sys.argv[3]):
        threading.Thread(target=run, args=(session, one)).start()
