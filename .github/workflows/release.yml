# Releases a pushed tag: binaries, checksums, SBOM and a signed image. See docs/contributing/release.md.
name: release
on:
  push: {tags: ["v*"]}
permissions:
  contents: read
env:
  IMAGE: ghcr.io/${{ github.repository }}
jobs:
  release:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with: {fetch-depth: 0, persist-credentials: false}
      - uses: actions/setup-go@7a3fe6cf4cb3a834922a1244abfce67bcef6a0c5 # v6.2.0
        # Other workflows can write the caches, so nothing from them may reach a signed file.
        with: {go-version: 1.26.x, check-latest: true, cache: false}
      # A wrong tag or missing notes fail now, instead of after the checks.
      - run: scripts/release-notes.sh "$GITHUB_REF_NAME"
      - run: scripts/install-bicep.sh
      - run: sudo scripts/install-postgres.sh
      - run: .ci/run
      - run: make nightly vulnerabilities REQUIRED=1
      - run: make release-build VERSION="$GITHUB_REF_NAME"
      - run: bicep build infra/existing.bicep --outfile dist/orderworker-app.json
      - run: sha256sum orderworker-app.json >>SHA256SUMS
        working-directory: dist
      - uses: anchore/sbom-action@17ae1740179002c89186b61233e0f892c3118b11 # v0.23.0
        with: {path: ., format: spdx-json, output-file: dist/orderworker.spdx.json, upload-artifact: false, upload-release-assets: false}
      - uses: docker/setup-buildx-action@8d2750c68a42422c14e847fe6c8ac0403b4cbd6f # v3.12.0
        with: {cache-binary: false}
      - uses: docker/login-action@c94ce9fb468520275223c153574b00df6fe4bcc9 # v3.7.0
        with: {registry: ghcr.io, username: "${{ github.actor }}", password: "${{ github.token }}"}
      - id: created
        run: echo "time=$(git log -1 --format=%cI)" >>"$GITHUB_OUTPUT"
      # The builder keeps the layers, so the push below builds nothing again.
      - uses: docker/build-push-action@10e90e3645eae34f1e60eeb005ba3a3d33f178e8 # v6.19.2
        with:
          context: .
          platforms: linux/amd64,linux/arm64
          push: false
          tags: ${{ env.IMAGE }}:${{ github.ref_name }}
          sbom: true
          provenance: mode=max
          build-args: |
            VERSION=${{ github.ref_name }}
            REVISION=${{ github.sha }}
            CREATED=${{ steps.created.outputs.time }}
      - uses: sigstore/cosign-installer@faadad0cce49287aee09b3a48701e75088a2c6ad # v4.0.0
      - uses: actions/attest-build-provenance@a2bbfa25375fe432b6a289bc6b6cd05ecd0c4c32 # v4.1.0
        with: {subject-path: "dist/*.tar.gz"}
      - run: cosign sign-blob --yes --bundle dist/SHA256SUMS.sigstore.json dist/SHA256SUMS
      - name: Upload the files to a draft
        run: |
          if [ "$(gh release view "$GITHUB_REF_NAME" --json isDraft --jq .isDraft)" = true ]; then
            gh release delete "$GITHUB_REF_NAME" --yes
          fi
          gh release create "$GITHUB_REF_NAME" --draft --prerelease="$CANDIDATE" --verify-tag --notes-file dist/CHANGES.md \
            dist/*.tar.gz dist/orderworker-app.json dist/SHA256SUMS dist/SHA256SUMS.sigstore.json dist/orderworker.spdx.json
        env:
          GH_TOKEN: ${{ github.token }}
          CANDIDATE: ${{ contains(github.ref_name, '-rc.') }}
      - id: image
        uses: docker/build-push-action@10e90e3645eae34f1e60eeb005ba3a3d33f178e8 # v6.19.2
        with:
          context: .
          platforms: linux/amd64,linux/arm64
          push: true
          tags: ${{ env.IMAGE }}:${{ github.ref_name }}
          sbom: true
          provenance: mode=max
          build-args: |
            VERSION=${{ github.ref_name }}
            REVISION=${{ github.sha }}
            CREATED=${{ steps.created.outputs.time }}
      - run: cosign sign --yes "$IMAGE@$DIGEST"
        env: {DIGEST: "${{ steps.image.outputs.digest }}"}
      - run: gh release edit "$GITHUB_REF_NAME" --draft=false
        env: {GH_TOKEN: "${{ github.token }}"}
