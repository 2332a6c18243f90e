#!/bin/bash
# Runs the first test of the Java README in an empty project, with the artifacts of OUT/maven and no other rmq-lite.
#   tests/packages/maven.sh OUT
set -euo pipefail
[ $# -eq 1 ] || { echo "usage: $0 OUT" >&2; exit 2; }
for tool in mvn jar; do
    command -v "$tool" > /dev/null && continue
    echo "maven skipped: $tool is missing"
    [ "${STRICT:-0}" != 1 ]
    exit
done
readme=$(cd "$(dirname "$0")/../.." && pwd)/clients/java/README.md
repository=$(cd "$1/maven" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
fail() { echo "maven: $*" >&2; exit 1; }

# first_block LANGUAGE
first_block() { awk -v start="\`\`\`$1" 'inside && /^```/ { exit } inside; $0 == start { inside = 1 }' "$readme"; }

# link_except FROM TO NAME: links every entry of FROM but one into TO.
link_except() {
    local entry
    mkdir -p "$2"
    for entry in "$1"/*; do
        if [ -e "$entry" ] && [ "${entry##*/}" != "$3" ]; then ln -s "$entry" "$2/"; fi
    done
}

for jar in "$repository"/io/github/rmq-lite/*/*/*.jar; do
    [ "$(jar tf "$jar" | grep -cE '^META-INF/(LICENSE|NOTICE|THIRD-PARTY-LICENSES.txt)$')" = 3 ] || fail "$jar lacks a licence file"
done

# A local repository that shares the user's downloads, except for our group.
link_except "$HOME/.m2/repository" "$work/m2" io
link_except "$HOME/.m2/repository/io" "$work/m2/io" github
link_except "$HOME/.m2/repository/io/github" "$work/m2/io/github" rmq-lite

# A PATH with only what Maven's launcher needs.
mkdir "$work/bin"
for tool in mvn java sh uname dirname basename ls expr tr sed cat which readlink; do
    if found=$(type -P "$tool"); then ln -s "$found" "$work/bin/"; fi
done

mkdir -p "$work/a project/src/test/java"
cd "$work/a project"
ln -s "$repository" "$work/dist"
others='<dependency><groupId>org.junit.jupiter</groupId><artifactId>junit-jupiter-engine</artifactId><version>6.1.3</version></dependency>'
others+='<dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-client</artifactId><version>5.3.3</version></dependency>'
cat > pom.xml << POM
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>example</groupId><artifactId>first</artifactId><version>1</version>
  <properties>
    <maven.compiler.release>25</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
  </properties>
  $(first_block xml | sed "s|/path/to/rmq-lite/dist/maven|$work/dist|; s|</dependencies>|$others&|")
  <!-- RocketMQ's version ranges would make Maven query snapshot repositories. -->
  <dependencyManagement><dependencies>
    <dependency><groupId>io.grpc</groupId><artifactId>grpc-core</artifactId><version>1.53.0</version></dependency>
    <dependency><groupId>io.grpc</groupId><artifactId>grpc-api</artifactId><version>1.53.0</version></dependency>
  </dependencies></dependencyManagement>
  <build><plugins>
    <plugin><artifactId>maven-resources-plugin</artifactId><version>3.5.0</version></plugin>
    <plugin><artifactId>maven-compiler-plugin</artifactId><version>3.16.0</version></plugin>
    <plugin><artifactId>maven-surefire-plugin</artifactId><version>3.7.0</version></plugin>
  </plugins></build>
</project>
POM
{
    echo 'import static io.github.rmqlite.RmqLite.*;'
    printf 'import %s.*;\n' io.github.rmqlite java.time org.apache.rocketmq.client.consumer{,.listener} org.junit.jupiter.api
    first_block java
} > src/test/java/FirstTest.java

# maven_test [VARIABLE=VALUE]...
maven_test() {
    env -u RMQ_LITE_BIN -u RMQ_LITE_RUN PATH="$work/bin" XDG_CACHE_HOME="$work/a cache" "$@" \
        mvn -B --strict-checksums -Dmaven.repo.local="$work/m2" -DargLine="-Duser.home=$work/home" test > "$work/log" 2>&1
}

started=$SECONDS
if ! maven_test || ! grep -q 'Tests run: 1, Failures: 0, Errors: 0, Skipped: 0' "$work/log"; then
    cat "$work/log" >&2
    fail "the README's first test failed"
fi
echo "maven: $((SECONDS - started)) s from the install command to a green test"
compgen -G "$work/a cache/rmq-lite-java/*/rmq-lite" > /dev/null || fail "the executable was not extracted into the cache"

if maven_test RMQ_LITE_BIN="$work/missing" || ! grep -qF "cannot run $work/missing" "$work/log"; then
    cat "$work/log" >&2
    fail "RMQ_LITE_BIN did not override the bundled executable"
fi
