#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# zkServer.sh start-foreground FILE: runs a small ZooKeeper with that configuration.
export CLASSPATH=/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar
exec java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx200m org.apache.zookeeper.server.quorum.QuorumPeerMain "$2"
