<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>chxa</groupId>
    <artifactId>chxa-java</artifactId>
    <version>0.10.0</version>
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
        <executions>
          <!-- The sink gets a copy of the client under another name, so that another version of chxa-client in a job does not disturb it.
               Only the classes that encoders and the builder name stay where they are. -->
          <execution>
            <id>default</id>
            <configuration>
              <relocations>
                <relocation>
                  <pattern>chxa.client.</pattern>
                  <shadedPattern>chxa.flink.shaded.client.</shadedPattern>
                  <excludes>
                    <exclude>chxa.client.RowBinary</exclude>
                    <exclude>chxa.client.RowLayout*</exclude>
                    <exclude>chxa.client.ClickHouseType*</exclude>
                    <exclude>chxa.client.WriteMode</exclude>
                  </excludes>
                </relocation>
              </relocations>
            </configuration>
          </execution>
          <!-- Jobs have always found the whole client in this jar, under its own name. -->
          <execution>
            <id>public-client</id>
            <phase>package</phase>
            <goals>
              <goal>shade</goal>
            </goals>
            <configuration>
              <createDependencyReducedPom>false</createDependencyReducedPom>
              <artifactSet>
                <includes>
                  <include>chxa:chxa-client</include>
                </includes>
              </artifactSet>
              <filters>
                <filter>
                  <artifact>chxa:chxa-client</artifact>
                  <excludes>
                    <exclude>META-INF/**</exclude>
                    <exclude>chxa/client/RowBinary*</exclude>
                    <exclude>chxa/client/RowLayout*</exclude>
                    <exclude>chxa/client/ClickHouseType*</exclude>
                    <exclude>chxa/client/WriteMode*</exclude>
                  </excludes>
                </filter>
              </filters>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
