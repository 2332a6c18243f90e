<?xml version="1.0" encoding="UTF-8"?>
<!-- Tests with unmodified Apache clients against a running rmq-lite. `mvn -q -B test -Drocketmq.version=4.9.8` runs them
     with another client generation; the sources compile against both. See ../README.md for the environment they take. -->
<project xmlns="http://maven.apache.org/POM/4.0.0"
         xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
         xsi:schemaLocation="http://maven.apache.org/POM/4.0.0 http://maven.apache.org/xsd/maven-4.0.0.xsd">
  <modelVersion>4.0.0</modelVersion>
  <groupId>rmqlite</groupId>
  <artifactId>clients-java</artifactId>
  <version>1</version>
  <packaging>jar</packaging>
  <properties>
    <rocketmq.version>5.3.3</rocketmq.version>
    <grpc.client.version>5.2.0</grpc.client.version>
    <!-- the sources to compile; the profile below swaps them -->
    <sources.included>**/*.java</sources.included>
    <sources.excluded>**/V55*.java</sources.excluded>
    <parallel.tests>4</parallel.tests>
    <!-- where the servers keep their logs and data -->
    <scratch>${java.io.tmpdir}</scratch>
    <junit.version>6.1.3</junit.version>
    <maven.compiler.release>25</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <!-- one directory of classes and reports per client version: two runs never see each other's -->
    <rmq.build>${project.basedir}/target/${rocketmq.version}</rmq.build>
  </properties>
  <dependencyManagement>
    <dependencies>
      <!-- Apache's 5.x jars ask for these by version range, which makes Maven look into snapshot repositories; no range, no look -->
      <dependency><groupId>io.grpc</groupId><artifactId>grpc-core</artifactId><version>1.53.0</version></dependency>
      <dependency><groupId>io.grpc</groupId><artifactId>grpc-api</artifactId><version>1.53.0</version></dependency>
    </dependencies>
  </dependencyManagement>
  <dependencies>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-client</artifactId>
      <version>${rocketmq.version}</version>
      <scope>test</scope>
      <exclusions>
        <!-- the client of 5.x has its own, which it needs -->
        <exclusion><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-proto</artifactId></exclusion>
      </exclusions>
    </dependency>
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-tools</artifactId>
      <version>${rocketmq.version}</version>
      <scope>test</scope>
      <exclusions>
        <!-- the client of 5.x has its own, which it needs -->
        <exclusion><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-proto</artifactId></exclusion>
      </exclusions>
    </dependency>
    <!-- the client of 5.x, which speaks gRPC; everything that it needs is inside -->
    <dependency>
      <groupId>org.apache.rocketmq</groupId>
      <artifactId>rocketmq-client-java</artifactId>
      <version>${grpc.client.version}</version>
      <scope>test</scope>
    </dependency>
    <dependency>
      <groupId>org.junit.jupiter</groupId>
      <artifactId>junit-jupiter</artifactId>
      <version>${junit.version}</version>
      <scope>test</scope>
    </dependency>
  </dependencies>
  <build>
    <directory>${rmq.build}</directory>
    <plugins>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.5.0</version>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.16.0</version>
        <configuration>
          <testIncludes><include>${sources.included}</include></testIncludes>
          <testExcludes><exclude>${sources.excluded}</exclude></testExcludes>
        </configuration>
      </plugin>
      <plugin>
        <groupId>org.apache.maven.plugins</groupId>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.7.0</version>
        <configuration>
          <forkCount>1</forkCount>
          <reuseForks>true</reuseForks>
          <trimStackTrace>true</trimStackTrace>
          <!-- user.home: where the clients keep their logs and their broadcast offsets -->
          <!-- mqadmin drops files where it runs -->
          <workingDirectory>${project.build.directory}</workingDirectory>
          <argLine>-Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Djava.io.tmpdir="${scratch}" -Duser.home=${project.build.directory}/home -Drocketmq.client.logRoot=${project.build.directory}/home/logs -Drocketmq.home.dir=${project.basedir}/src/test/home -Dacl.file=${project.basedir}/../acl.yml -Dclient.version=${rocketmq.version}</argLine>
          <properties>
            <configurationParameters>
              junit.jupiter.execution.parallel.enabled = true
              junit.jupiter.execution.parallel.mode.default = same_thread
              junit.jupiter.execution.parallel.mode.classes.default = concurrent
              junit.jupiter.execution.parallel.config.strategy = fixed
              junit.jupiter.execution.parallel.config.fixed.parallelism = ${parallel.tests}
              junit.jupiter.execution.timeout.default = 200 s
            </configurationParameters>
          </properties>
        </configuration>
      </plugin>
    </plugins>
  </build>
  <profiles>
    <!-- with the newest clients, only the tests of what is new in RocketMQ 5.4 and 5.5, and the classes that they use -->
    <profile>
      <id>v55</id>
      <activation><property><name>rocketmq.version</name><value>5.5.0</value></property></activation>
      <properties>
        <grpc.client.version>5.2.2</grpc.client.version>
        <sources.included>**/V55*.java</sources.included>
        <sources.excluded>none</sources.excluded>
        <parallel.tests>6</parallel.tests>
        <test>V55*Test</test>
      </properties>
    </profile>
  </profiles>
</project>
