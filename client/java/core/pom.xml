<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>chxa</groupId>
    <artifactId>chxa-java</artifactId>
    <version>0.10.0</version>
  </parent>
  <artifactId>chxa-client</artifactId>
  <name>chxa-client: transactions over ClickHouse, the JDK alone</name>
</project>
