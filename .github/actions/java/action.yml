# SPDX-License-Identifier: Apache-2.0
name: Java
description: Puts JDK 25 and Maven 3.10 on the PATH of a Debian container.
runs:
  using: composite
  steps:
    - name: Let Debian's Maven fetch the newer one
      shell: bash
      working-directory: /tmp
      env:
        VERSION: 3.10.3
      run: |
        apt-get update && apt-get install -y --no-install-recommends maven
        mvn -B -q org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
          -Dartifact="org.apache.maven:apache-maven:$VERSION:tar.gz:bin" -DoutputDirectory=.
        tar -xzf "apache-maven-$VERSION-bin.tar.gz" -C /opt
        echo "/opt/apache-maven-$VERSION/bin" >> "$GITHUB_PATH"
    - uses: actions/setup-java@v4
      with: { distribution: temurin, java-version: 25 }
