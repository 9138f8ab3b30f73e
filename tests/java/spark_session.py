# SPDX-License-Identifier: Apache-2.0
"""PySpark in this process, with the connector's jar as a user would give it. CHXA_SPARK names the version.

Importing this file fetches that version if it is missing, and makes it importable.
"""

import os
import pathlib
import subprocess
import sys

import old_jdk
import servers

VERSION = os.environ.get("CHXA_SPARK", "4.3.0")
HOME = pathlib.Path(subprocess.run([servers.ROOT / "tests" / "lib" / "install", "spark", VERSION], check=True,
                                   stdout=subprocess.PIPE, text=True).stdout.splitlines()[-1])
PATHS = [str(HOME), *map(str, HOME.glob("lib/py4j-*.zip"))]
LOGGING = """
appender.file.type = File
appender.file.name = file
appender.file.fileName = {path}
rootLogger.level = info
rootLogger.appenderRef.file.ref = file
logger.chxa.name = chxa
logger.chxa.level = debug
"""

sys.path += PATHS
os.environ.update(
    SPARK_HOME=str(HOME / "deps"), SPARK_SCALA_VERSION="2.12" if VERSION < "4" else "2.13",
    SPARK_LOCAL_IP="127.0.0.1", SPARK_LOCAL_HOSTNAME="127.0.0.1", PYSPARK_PYTHON=sys.executable,
    PYTHONPATH=os.pathsep.join([*PATHS, *filter(None, [os.environ.get("PYTHONPATH")])]),
    JAVA_TOOL_OPTIONS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
)
if VERSION < "4":
    os.environ["JAVA_HOME"] = old_jdk.HOME


def start(jar, folder, master="local[2,3]", **more):
    """A session; its JVM is that of the last one, if there was one. The log is spark.log in the first folder."""
    from pyspark.sql import SparkSession

    folder.mkdir(parents=True, exist_ok=True)
    logging = folder / "log4j2.properties"
    logging.write_text(LOGGING.format(path=folder / "spark.log"))
    return SparkSession.builder.master(master).config(map={
        "spark.jars": str(jar), "spark.ui.enabled": "false", "spark.ui.showConsoleProgress": "false",
        "spark.driver.host": "127.0.0.1", "spark.driver.bindAddress": "127.0.0.1", "spark.driver.memory": "512m",
        "spark.driver.extraJavaOptions": f"-Dlog4j2.configurationFile={logging} -Djava.io.tmpdir={folder}",
        "spark.local.dir": str(folder), "spark.sql.warehouse.dir": str(folder / "warehouse"),
        "spark.sql.session.timeZone": "UTC", "spark.sql.shuffle.partitions": "2",
        **more,
    }).getOrCreate()


def numbers(spark, count, tasks=2, first=0):
    """Rows for a table with the columns n and s."""
    return spark.range(first, first + count, 1, tasks).selectExpr("id n", "concat('row ', id) s")


def troubled(spark, count, tasks, trouble):
    """The same. Near its end, each attempt calls trouble(task, attempt): Spark has taken most of its rows by then."""
    from pyspark import TaskContext

    each = count // tasks

    def rows(task, _):
        for n in range(task * each, (task + 1) * each):
            if n % each == each - 1:
                trouble(task, TaskContext.get().attemptNumber())
            yield n, f"row {n}"

    return spark.createDataFrame(spark.sparkContext.range(tasks, numSlices=tasks).mapPartitionsWithIndex(rows),
                                 "n long, s string", verifySchema=False)


def stream_of(spark, source):
    """Each file of numbers in this folder is a micro-batch."""
    return spark.readStream.option("maxFilesPerTrigger", 1).text(str(source)).selectExpr(
        "bigint(value) n", "concat('row ', value) s")


def run_stream(rows, checkpoint, mode="append", **options):
    query = rows.writeStream.format("chxa").outputMode(mode).options(checkpointLocation=str(checkpoint), **options)
    query = query.trigger(availableNow=True).start()
    query.awaitTermination()
    return query
