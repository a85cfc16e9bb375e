<!-- Apache Samza and its system for Kafka, for tests only. Not shipped. See ../kafka-jars.ts. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>odradek</groupId>
  <artifactId>compat-samza</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <properties>
    <samza.version>1.8.0</samza.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.samza</groupId>
      <artifactId>samza-core_2.12</artifactId>
      <version>${samza.version}</version>
    </dependency>
    <dependency>
      <groupId>org.apache.samza</groupId>
      <artifactId>samza-kafka_2.12</artifactId>
      <version>${samza.version}</version>
    </dependency>
  </dependencies>
</project>
