name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: 1.100.1

defaults:
  run:
    shell: bash

jobs:
  targets:
    runs-on: ubuntu-24.04
    outputs:
      list: ${{ steps.targets.outputs.list }}
    steps:
      - uses: actions/checkout@v6
      - name: Check that the tag is the version in Cargo.toml
        run: grep -m 1 '^version = ' Cargo.toml | grep -xF "version = \"${GITHUB_REF_NAME#v}\""
      - id: targets
        run: echo "list=$(jq -Rnc '[inputs]' packaging/targets.txt)" >> "$GITHUB_OUTPUT"

  binary:
    needs: targets
    strategy:
      matrix:
        target: ${{ fromJSON(needs.targets.outputs.list) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v6
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Require a profile-guided build of the target that runs here
        if: matrix.target == 'x86_64-unknown-linux-musl'
        run: |
          sudo apt-get update && sudo apt-get install -y musl-tools
          echo DIST_PGO=1 >> "$GITHUB_ENV"
      - run: |
          binary=$(packaging/build.sh "$TARGET")
          install -D "$binary" "binaries/$TARGET"
      - uses: actions/upload-artifact@v6
        with:
          name: binary-${{ matrix.target }}
          path: binaries/

  packages:
    needs: binary
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - name: Install Maven 3.10
        run: |
          mvn -q -B dependency:unpack -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin -DoutputDirectory="$RUNNER_TEMP"
          echo "$RUNNER_TEMP/apache-maven-3.10.3/bin" >> "$GITHUB_PATH"
      - uses: actions/setup-python@v6
        with:
          python-version: '3.15'
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - uses: actions/download-artifact@v7
        with:
          pattern: binary-*
          merge-multiple: true
          path: target/binaries
      - run: sed 's|.*|&=target/binaries/&|' packaging/targets.txt | xargs packaging/dist.sh
        env:
          DIST_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
      - uses: actions/upload-artifact@v6
        with:
          name: dist
          path: dist/

  # The binaries are cross-compiled, so each one must install and serve a message on its own platform before the release.
  smoke:
    needs: packages
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 10
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: dist
      - if: runner.os != 'Windows'
        run: sh dist/install.sh --prefix installed
      - if: runner.os == 'Windows'
        run: .\dist\install.ps1 -Destination installed\bin
        shell: powershell
      - run: installed/bin/rmq-lite run -- "$PWD/installed/bin/rmq-lite" send orders hello

  image:
    needs: smoke
    strategy:
      matrix:
        include:
          - { arch: amd64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    permissions:
      contents: read
      packages: write
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v6
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
        env:
          GH_TOKEN: ${{ github.token }}
      - run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}-$ARCH
          docker build --tag "$image" --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
          docker run --rm "$image" run -- /rmq-lite send orders hello
          docker push "$image"

  release:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: dist
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
      - name: Join the images and attach the packages
        run: |
          name=ghcr.io/${GITHUB_REPOSITORY,,} version=${GITHUB_REF_NAME#v}
          tags=(--tag "$name:$version") flags=()
          if [[ $version == *-* ]]; then flags+=(--prerelease); else tags+=(--tag "$name:latest"); fi
          docker buildx imagetools create "${tags[@]}" "$name:$version-amd64" "$name:$version-arm64"
          mapfile -t files < <(find dist -maxdepth 1 -type f)
          gh release create "$GITHUB_REF_NAME" --verify-tag "${flags[@]}" --title "rmq-lite $version" \
            --notes "Container image for amd64 and arm64: \`$name:$version\`. CHANGELOG.md lists the changes." "${files[@]}"
