name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+", "v[0-9]+.[0-9]+.[0-9]+-*"]

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  release:
    needs: ci
    runs-on: ubuntu-latest
    timeout-minutes: 90
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-dotnet@v4
        with:
          dotnet-version: 11.0.x
      - uses: azure/setup-helm@v4
        with:
          version: v4.2.0
      - uses: docker/setup-qemu-action@v3
      - uses: docker/setup-buildx-action@v3
      - uses: docker/login-action@v3
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - name: Name the release
        run: |
          echo "RELEASE=${GITHUB_REF_NAME#v}" >>"$GITHUB_ENV"
          echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" >>"$GITHUB_ENV"
      - name: Pack the tool, the hosting package and the chart
        run: bash .ci/pack "$RELEASE" "$REGISTRY" artifacts

      # The images hold the programs of the hosting package, which are cross-compiled, so no compiler is emulated.
      - name: Build and push the images
        run: |
          unzip -q "artifacts/KvStore.Hosting.$RELEASE.nupkg" 'tools/*' -d "$RUNNER_TEMP"
          chmod -R a+rX "$RUNNER_TEMP/tools"
          for target in node web; do
            docker buildx build "$RUNNER_TEMP/tools" --target "$target" --platform linux/amd64,linux/arm64 --push \
              --tag "$REGISTRY/kvstore-$target:$RELEASE" \
              --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
              --label "org.opencontainers.image.version=$RELEASE"
          done
      - name: Push the chart
        run: helm push "artifacts/kvstore-$RELEASE.tgz" "oci://$REGISTRY/charts"
      - name: Push the NuGet packages, if the repository has a key
        env:
          NUGET_API_KEY: ${{ secrets.NUGET_API_KEY }}
        run: |
          if [[ -n $NUGET_API_KEY ]]; then
            dotnet nuget push 'artifacts/*.nupkg' --source nuget.org --api-key "$NUGET_API_KEY" --skip-duplicate
          fi
      - name: Create the GitHub release
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh release create "$GITHUB_REF_NAME" artifacts/* --verify-tag --prerelease=${{ contains(github.ref_name, '-') }} \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
