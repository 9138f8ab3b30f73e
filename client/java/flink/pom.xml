<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>chxa</groupId>
    <artifactId>chxa-java</artifactId>
    <version>0.2.0</version>
  </parent>
  <artifactId>flink-connector-chxa</artifactId>
  <name>flink-connector-chxa: exactly-once into ClickHouse, for Flink 1.20 and 2.x</name>

  <properties>
    <!-- Compiled against 2.x, it runs on 1.20 too. Compiled against 1.20, it would name a class that 2.x lacks. -->
    <flink.version>2.3.0</flink.version>
  </properties>

  <dependencies>
    <dependency>
      <groupId>chxa</groupId>
      <artifactId>chxa-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.flink</groupId>
      <artifactId>flink-table-api-java-bridge</artifactId>
      <version>${flink.version}</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-shade-plugin</artifactId>
      </plugin>
    </plugins>
  </build>
</project>
