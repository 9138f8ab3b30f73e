<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <parent>
    <groupId>chxa</groupId>
    <artifactId>chxa-java</artifactId>
    <version>0.10.0</version>
  </parent>
  <artifactId>kafka-connect-chxa</artifactId>
  <name>kafka-connect-chxa: rows and offsets in one commit</name>

  <properties>
    <!-- Shading moves the project's base folder into target/, so paths after it must be absolute. -->
    <chxa.module>${project.basedir}</chxa.module>
  </properties>

  <dependencies>
    <dependency>
      <groupId>chxa</groupId>
      <artifactId>chxa-client</artifactId>
      <version>${project.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.kafka</groupId>
      <artifactId>connect-api</artifactId>
      <version>3.9.2</version> <!-- compiled against 3.x, it runs on 4.x too -->
      <scope>provided</scope>
    </dependency>
  </dependencies>

  <build>
    <plugins>
      <plugin>
        <artifactId>maven-shade-plugin</artifactId>
        <configuration>
          <relocations>
            <relocation>
              <pattern>chxa.client.</pattern>
              <shadedPattern>chxa.connect.shaded.client.</shadedPattern>
            </relocation>
          </relocations>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-assembly-plugin</artifactId>
        <version>3.8.0</version>
        <executions>
          <execution>
            <phase>package</phase>
            <goals>
              <goal>single</goal>
            </goals>
            <configuration>
              <descriptors>
                <descriptor>${chxa.module}/src/assembly/plugin.xml</descriptor>
              </descriptors>
              <appendAssemblyId>false</appendAssemblyId>
            </configuration>
          </execution>
        </executions>
      </plugin>
    </plugins>
  </build>
</project>
