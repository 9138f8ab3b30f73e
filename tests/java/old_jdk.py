# SPDX-License-Identifier: Apache-2.0
"""Spark 3.5 does not run on Java 25, so it gets Debian's Java 17. Everything else runs on the `java` of the PATH."""

HOME = "/usr/lib/jvm/default-java"
JAVA = f"{HOME}/bin/java"
