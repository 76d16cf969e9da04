name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  build:
    strategy:
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04}
          - {arch: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          # The checks upgrade from the previous release, which they build from its commit.
          fetch-depth: 0

      - name: The tag is the version, and the changelog has it
        run: |
          grep --line-regexp --fixed-strings "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
          grep --line-regexp --fixed-strings "## ${GITHUB_REF_NAME#v}" CHANGELOG.md

      # On Debian 12, because a newer glibc would keep the program from older systems. The checks make namespaces,
      # and take their Python from conda-forge.
      - name: Build and check
        run: |
          docker run --rm --entrypoint cat mambaorg/micromamba:2 /bin/micromamba > "$RUNNER_TEMP/micromamba"
          chmod +x "$RUNNER_TEMP/micromamba"
          docker run --rm --privileged --volume "$PWD:/src" --workdir /src \
            --volume "$RUNNER_TEMP/micromamba:/usr/local/bin/micromamba" rust:1-bookworm \
            sh -ec "git config --global safe.directory /src
              micromamba create --yes --quiet --prefix /opt/checks --channel conda-forge python=3.15
              PATH=/opt/checks/bin:\$PATH cargo xtask dist --check --strict"

      - name: Start the Compose file on a real engine
        env:
          COMPOSE_FILE: deploy/compose.yaml
        run: |
          trap 'docker compose logs; docker compose down --volumes' EXIT
          docker load --input target/artifacts/torc-image.tar
          docker compose up --wait --wait-timeout 300
          docker compose cp n1:/etc/torc/password "$RUNNER_TEMP/password"
          echo "Authorization: Bearer $(cat "$RUNNER_TEMP/password")" > "$RUNNER_TEMP/header"
          curl --fail --header "@$RUNNER_TEMP/header" --request PUT --data bread localhost:7012/v1/kv/default/cart
          curl --fail --header "@$RUNNER_TEMP/header" localhost:7022/v1/kv/default/cart | grep bread

      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: ${{ matrix.arch }}
          path: target/artifacts
          if-no-files-found: error

  macos:
    runs-on: macos-15
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false

      - name: Build
        run: |
          rustup update stable --no-self-update
          brew install coreutils gnu-tar
          PATH=$(brew --prefix coreutils)/libexec/gnubin:$(brew --prefix gnu-tar)/libexec/gnubin:$PATH
          cargo xtask dist

      - name: Start a cluster from the tarball
        run: |
          tar -xf target/artifacts/torc-*-macos-arm64.tar.gz -C "$RUNNER_TEMP" --strip-components=1
          .ci/try-dev "$RUNNER_TEMP/bin/torc"

      - uses: actions/upload-artifact@cf430e030ddbb5b0abf93d22962f4752f3646cd9 # v7.0.2
        with:
          name: macos
          path: target/artifacts
          if-no-files-found: error

  publish:
    needs: [build, macos]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      attestations: write
      contents: write
      id-token: write
      packages: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false

      - uses: actions/download-artifact@9000827ccba6bdab643e8b6fd33ac0654aef8333 # v8.0.2
        with:
          path: built

      - name: Gather the files
        run: |
          version=${GITHUB_REF_NAME#v}
          repository=ghcr.io/${GITHUB_REPOSITORY,,}
          image=$repository:$version
          printf '%s\n' "VERSION=$version" "REPOSITORY=$repository" "IMAGE=$image" >> "$GITHUB_ENV"
          mkdir release
          for arch in amd64 arm64; do
            (cd "built/$arch" && sha256sum --check SHA256SUMS)
            mv "built/$arch"/*.deb "built/$arch"/*.tar.gz release
            mv "built/$arch/torc-image.tar" "release/torc-image-$arch.tar"
          done
          (cd built/macos && sha256sum --check SHA256SUMS)
          mv built/macos/*.tar.gz release
          sed --in-place "s|^image: \"\"|image: $image|" deploy/helm/torc/values.yaml
          helm package deploy/helm/torc --destination release
          sed "s|image: localhost/torc$|image: $image|; /pull_policy: never/d" deploy/compose.yaml \
            > release/compose.yaml
          (cd release && sha256sum -- * > ../SHA256SUMS)
          mv SHA256SUMS release

      - name: Push image and chart
        id: push
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          for arch in amd64 arm64; do
            skopeo copy "oci-archive:release/torc-image-$arch.tar" "docker://$IMAGE-$arch"
          done
          docker buildx imagetools create --tag "$IMAGE" "$IMAGE-amd64" "$IMAGE-arm64"
          digest=$(skopeo inspect --raw "docker://$IMAGE" | sha256sum)
          echo "digest=sha256:${digest%% *}" >> "$GITHUB_OUTPUT"
          helm push "release/torc-$VERSION.tgz" "oci://$REPOSITORY/charts"

      - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # v4.2.2
        with:
          subject-checksums: release/SHA256SUMS

      - uses: actions/attest-build-provenance@4d101475d8b20a2381f78447822ac1eab6504dd8 # v4.2.2
        with:
          subject-name: ${{ env.REPOSITORY }}
          subject-digest: ${{ steps.push.outputs.digest }}
          push-to-registry: true

      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          awk -v heading="## $VERSION" '/^## / { inside = ($0 == heading); next } inside' CHANGELOG.md > notes.md
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Torc $VERSION" --notes-file notes.md \
            release/*
