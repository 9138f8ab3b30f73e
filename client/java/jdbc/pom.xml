<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>chxa</groupId>
    <artifactId>chxa-java</artifactId>
    <version>0.10.0</version>
  </parent>
  <artifactId>chxa-jdbc</artifactId>
  <name>chxa-jdbc: commit, rollback and XA over the official driver</name>

  <dependencies>
    <dependency>
      <groupId>chxa</groupId>
      <artifactId>chxa-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>com.clickhouse</groupId>
      <artifactId>jdbc-v2</artifactId>
      <version>0.11.3</version>
    </dependency>
    <dependency>
      <!-- To compile SpringBootDefaults. Programs do not get it. -->
      <groupId>org.springframework</groupId>
      <artifactId>spring-context</artifactId>
      <version>7.1.0</version>
      <scope>provided</scope>
    </dependency>
  </dependencies>
</project>
