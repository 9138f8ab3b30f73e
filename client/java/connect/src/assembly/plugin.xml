<?xml version="1.0" encoding="UTF-8"?>
<!-- SPDX-License-Identifier: Apache-2.0 -->
<!-- The plugin archive: one folder, to be unpacked below a worker's plugin.path. -->
<assembly xmlns="http://maven.apache.org/ASSEMBLY/2.2.0">
  <id>plugin</id>
  <formats>
    <format>zip</format>
  </formats>
  <files>
    <file>
      <source>${chxa.module}/src/assembly/manifest.json</source>
      <filtered>true</filtered>
    </file>
    <file>
      <source>${project.build.directory}/${project.build.finalName}.jar</source>
      <outputDirectory>lib</outputDirectory>
    </file>
    <file>
      <source>${chxa.module}/README.md</source>
      <outputDirectory>doc</outputDirectory>
    </file>
    <file>
      <source>${chxa.root}/LICENSE</source>
      <outputDirectory>doc</outputDirectory>
    </file>
  </files>
  <fileSets>
    <fileSet>
      <directory>${chxa.module}/monitoring</directory>
      <outputDirectory>etc</outputDirectory>
    </fileSet>
  </fileSets>
</assembly>
