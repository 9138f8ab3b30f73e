<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>chxa</groupId>
    <artifactId>chxa-java</artifactId>
    <version>0.2.0</version>
  </parent>
  <artifactId>kafka-connect-chxa</artifactId>
  <name>kafka-connect-chxa: rows and offsets in one commit</name>

  <dependencies>
    <dependency>
      <groupId>chxa</groupId>
      <artifactId>chxa-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>connect-api</artifactId>
      <version>3.9.1</version>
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
